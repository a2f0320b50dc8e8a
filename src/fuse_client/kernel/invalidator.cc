#include "fuse_client/kernel/invalidator.h"

#define FUSE_USE_VERSION 318
#include <fuse_lowlevel.h>
#include <linux/fuse.h>
#include <sys/mman.h>
#include <sys/uio.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <utility>

#include "fuse_client/kernel/kernel_features.h"

namespace trainfs::client {

Invalidator::Invalidator(Inodes& inodes, Statistics& statistics)
    : inodes_(inodes), statistics_(statistics), thread_([this] { run(); }) {}

Invalidator::~Invalidator() {
  {
    std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  changed_.notify_all();
  thread_.join();
}

void Invalidator::setSession(fuse_session* session) {
  std::unique_lock lock(mutex_);
  session_ = session;
  if (session == nullptr) queueProbe_ = nullptr;
  changed_.wait(lock, [&] { return !busy_; });
  lock.unlock();
  if (session == nullptr) leases_.stop();
}

void Invalidator::setQueueProbe(std::function<bool()> probe) {
  const std::lock_guard lock(mutex_);
  queueProbe_ = std::move(probe);
}

std::function<bool()> Invalidator::probeIfKernelIsOld() {
  if (isLinuxAtLeast(6, 16)) return nullptr;
  return [this] {
    const std::lock_guard lock(mutex_);
    return !queueProbe_ || queueProbe_();
  };
}

bool Invalidator::isIdle() {
  std::lock_guard lock(mutex_);
  return !busy_ && jobs_.empty() && stalePages_.empty();
}

void Invalidator::dropInheritedNames() {
  if (fuse_lowlevel_notify_increment_epoch(session_) == 0) ++statistics_.allNamesForgotten;
}

// A notification of attributes alone never waits.
void Invalidator::invalidateAcls(InodeId inode) {
  std::lock_guard lock(mutex_);
  if (session_ != nullptr) fuse_lowlevel_notify_inval_inode(session_, inodes_.nodeOf(inode), -1, 0);
}

void Invalidator::invalidateAll(std::function<void()> done) {
  add({.stale = {}, .all = true, .done = std::move(done)});
}

void Invalidator::invalidate(Inodes::Stale stale, std::function<void()> done) {
  add({.stale = std::move(stale), .done = std::move(done)});
}

void Invalidator::extend(InodeId inode, uint64_t sizeBytes, std::function<void()> done) {
  pages_.extend(inode, sizeBytes, makeWaiter(std::move(done)));
}

void Invalidator::add(Job job) {
  if (leases_.isOn() && (job.all || job.stale.allNames)) {
    job.done = [this, done = std::move(job.done)] { leases_.afterAllExpired(done); };
  } else if (leases_.isOn() && !job.stale.names.empty()) {
    job.done = [this, names = std::exchange(job.stale.names, {}), done = std::move(job.done)] {
      leases_.afterExpiry(names, done);
    };
  }
  std::lock_guard lock(mutex_);
  jobs_.push_back(std::move(job));
  changed_.notify_all();
}

void Invalidator::invalidatePagesLater(InodeId inode) {
  std::lock_guard lock(mutex_);
  stalePages_.insert(inode);
  changed_.notify_all();
}

void Invalidator::run() {
  std::unique_lock lock(mutex_);
  for (;;) {
    changed_.wait(lock, [&] { return stopping_ || !jobs_.empty() || !stalePages_.empty(); });
    if (stopping_ && jobs_.empty()) return;
    // One invalidation serves all that asked before it began.
    auto jobs = std::exchange(jobs_, {});
    auto stalePages = std::exchange(stalePages_, {});
    auto* session = session_.load();
    busy_ = true;
    lock.unlock();
    for (auto inode : stalePages) jobs.push_back({.stale = {.data = {inode}}, .done = [] {}});
    if (session != nullptr) invalidate(session, jobs);
    for (auto& job : jobs) {
      if (session == nullptr)
        job.done();
      else
        finish(std::move(job));
    }
    lock.lock();
    busy_ = false;
    changed_.notify_all();
  }
}

// Attributes, which no request in flight holds up.
void Invalidator::invalidate(fuse_session* session, std::deque<Job>& jobs) {
  for (auto& job : jobs)
    if (job.all) job.stale.data = inodes_.everyId();
  for (auto& job : jobs)
    for (auto* inodes : {&job.stale.attributes, &job.stale.data})
      for (auto inode : *inodes) invalidateAttributesNow(session, inode);
}

// The job's pages.
void Invalidator::finish(Job job) {
  const auto done = makeWaiter(std::move(job.done));
  for (auto inode : job.stale.data)
    if (inodes_.isLookedUp(inode)) pages_.invalidate(inode, kAllPages, done);
}

void Invalidator::dropPages(InodeId inode, FileRange range) {
  auto* session = session_.load();
  if (session == nullptr) return;
  const auto lengthBytes = range.endBytes() == kAllPages.endBytes() ? 0 : range.lengthBytes;
  fuse_lowlevel_notify_inval_inode(session, inodes_.nodeOf(inode),
                                   static_cast<off_t>(range.offsetBytes),
                                   static_cast<off_t>(lengthBytes));
}

// No notification sets the size, but STORE raises it before it copies the data. The data here is
// unreadable, so the call then fails with EFAULT and leaves the page as it is.
void Invalidator::raiseSize(InodeId inode, uint64_t sizeBytes) {
  static void* const kUnreadable = mmap(nullptr, 1, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  auto* session = session_.load();
  if (session == nullptr || sizeBytes == 0 || kUnreadable == MAP_FAILED) return;
  struct {
    fuse_out_header header;
    fuse_notify_store_out store;
  } message{{.len = sizeof message + 1, .error = FUSE_NOTIFY_STORE, .unique = 0},
            {.nodeid = inodes_.nodeOf(inode), .offset = sizeBytes - 1, .size = 1}};
  const std::array<iovec, 2> parts{{{&message, sizeof message}, {kUnreadable, 1}}};
  (void)!writev(fuse_session_fd(session), parts.data(), parts.size());
}

// The kernel may make an inode only when its caller gets to run, some time after it was sent the
// answer: then it keeps what that said, and is told again; and once more, since it may be in the
// middle of it. As long as it has the inode, or will have it, its lookups count.
void Invalidator::invalidateAttributesNow(fuse_session* session, InodeId id) {
  constexpr auto kPatience = std::chrono::seconds(10);
  constexpr std::chrono::microseconds kPauseLeast(20), kPauseMost(10'000);
  const auto begin = std::chrono::steady_clock::now();
  bool isNew = false;
  for (auto pause = kPauseLeast; std::chrono::steady_clock::now() - begin < kPatience;
       pause = std::min(2 * pause, kPauseMost)) {
    int error = fuse_lowlevel_notify_inval_inode(session, inodes_.nodeOf(id), -1, 0);
    if (error == -ENOENT ? !inodes_.isLookedUp(id) : !isNew) return;
    isNew = error == -ENOENT;
    // A predecessor may have counted a lookup that never reached the kernel. Its replies are older
    // than this process, and have been applied a second later.
    if (isNew && inodes_.hasOnlyInheritedLookups(id) &&
        std::chrono::steady_clock::now() - startedAt_ > std::chrono::seconds(1))
      return;
    std::this_thread::sleep_for(pause);
  }
}

}  // namespace trainfs::client
