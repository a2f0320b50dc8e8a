#include "fuse_client/kernel/invalidator.h"

#define FUSE_USE_VERSION 318
#include <fuse_lowlevel.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <iterator>
#include <utility>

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
  changed_.wait(lock, [&] { return !busy_; });
  lock.unlock();
  if (session != nullptr) return;
  names_.settle();
  leases_.stop();
}

bool Invalidator::probeEpochs() {
  return hasEpochs_ = fuse_lowlevel_notify_increment_epoch(session_) == 0;
}

void Invalidator::probeSingleNames(const std::string& absent) {
  int error =
      fuse_lowlevel_notify_inval_entry(session_, FUSE_ROOT_ID, absent.data(), absent.size());
  forgetsSingleNames_ = error == 0;
}

void Invalidator::expireNames() {
  std::lock_guard lock(mutex_);
  if (session_ != nullptr && hasEpochs_) raiseEpoch(session_);
}

void Invalidator::raiseEpoch(fuse_session* session) {
  ++statistics_.allNamesForgotten;
  fuse_lowlevel_notify_increment_epoch(session);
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

void Invalidator::invalidateRange(InodeId inode, FileRange range, std::function<void()> done) {
  add({.stale = {}, .done = std::move(done), .rangeOf = inode, .range = range});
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
    auto* session = session_;
    busy_ = true;
    lock.unlock();
    if (session != nullptr) invalidate(session, jobs);
    for (auto& job : jobs) {
      if (session == nullptr || job.stale.names.empty())
        job.done();
      else
        add({.stale = {.names = std::move(job.stale.names)}, .done = std::move(job.done)});
    }
    if (session != nullptr)
      for (auto inode : stalePages) invalidate(session, inode, What::kPages);
    lock.lock();
    busy_ = false;
    changed_.notify_all();
  }
}

// Names and attributes first: those are not waited for. Pages wait for reads in flight of the
// inode; those are answered by OSSes and need nothing of what is being recalled.
void Invalidator::invalidate(fuse_session* session, std::deque<Job>& jobs) {
  for (auto& job : jobs)
    if (job.all) job.stale.data = inodes_.everyId();
  invalidateNames(session, jobs);
  for (auto& job : jobs)
    for (auto* inodes : {&job.stale.attributes, &job.stale.data})
      for (auto inode : *inodes) invalidate(session, inode, What::kAttributes);
  for (auto& job : jobs)
    for (auto inode : job.stale.data) invalidate(session, inode, What::kPages);
  for (auto& job : jobs)
    if (job.rangeOf != kNoInode)
      fuse_lowlevel_notify_inval_inode(session, inodes_.nodeOf(job.rangeOf),
                                       static_cast<off_t>(job.range.offsetBytes),
                                       static_cast<off_t>(job.range.lengthBytes));
}

// Of a large directory some at a time: what is left in a job comes after the others.
void Invalidator::invalidateNames(fuse_session* session, std::deque<Job>& jobs) {
  constexpr size_t kNamesAtOnce = 4096;
  std::vector<StaleName> names;
  bool all = false;
  for (auto& job : jobs) {
    all |= job.all || job.stale.allNames;
    std::erase_if(job.stale.names, [&](StaleName& stale) {
      if (!stale.name.empty()) {
        if (inodes_.names().has(stale.directory, stale.name)) names.push_back(std::move(stale));
        return true;
      }
      auto some = inodes_.names().take(stale.directory, kNamesAtOnce);
      std::ranges::move(some, std::back_inserter(names));
      return some.size() < kNamesAtOnce;
    });
  }
  if (!hasEpochs_) return;
  if (all) std::ranges::move(inodes_.names().fresh(), std::back_inserter(names));
  bool forgotten =
      names.empty() || (forgetsSingleNames_ && names_.forget(session, std::move(names)));
  if (all || !forgotten) raiseEpoch(session);
}

// The kernel may make an inode only when its caller gets to run, some time after it was sent the
// answer: then it keeps what that said, and is told again; and once more, since it may be in the
// middle of it. As long as it has the inode, or will have it, its lookups count.
void Invalidator::invalidate(fuse_session* session, InodeId id, What what) {
  constexpr auto kPatience = std::chrono::seconds(10);
  constexpr std::chrono::microseconds kPauseLeast(20), kPauseMost(10'000);
  const auto begin = std::chrono::steady_clock::now();
  bool isNew = false;
  for (auto pause = kPauseLeast; std::chrono::steady_clock::now() - begin < kPatience;
       pause = std::min(2 * pause, kPauseMost)) {
    int error = fuse_lowlevel_notify_inval_inode(session, inodes_.nodeOf(id),
                                                 what == What::kPages ? 0 : -1, 0);
    if (error == -ENOENT ? !inodes_.isLookedUp(id) : !isNew) return;
    isNew = error == -ENOENT;
    std::this_thread::sleep_for(pause);
  }
}

}  // namespace trainfs::client
