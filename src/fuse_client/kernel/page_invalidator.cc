#include "fuse_client/kernel/page_invalidator.h"

#include <fcntl.h>
#include <pthread.h>
#include <spdlog/spdlog.h>

#include <algorithm>
#include <array>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

#include "client/base/waiter.h"

namespace trainfs::client {

namespace {

constexpr std::chrono::milliseconds kTick{2}, kWriteBackPause{20};
constexpr int kQuietTicks = 25;  // then the supervisor sleeps until the next task
constexpr size_t kIdleWorkersMax = 2;
// Without /proc, a notification counts as blocked after this time.
constexpr std::chrono::milliseconds kBlockedAfter{200};

std::optional<bool> sleepsUninterruptibly(const Descriptor& status) {
  std::array<char, 128> buffer{};
  const ssize_t bytes = status ? pread(*status, buffer.data(), buffer.size(), 0) : -1;
  if (bytes <= 0) return std::nullopt;
  return std::string_view(buffer.data(), bytes).find(") D ") != std::string_view::npos;
}

}  // namespace

PageInvalidator::PageInvalidator(Kernel kernel) : kernel_(std::move(kernel)) {
  std::lock_guard lock(mutex_);
  startWorker();
  supervisor_ = std::thread([this] { supervise(); });
}

PageInvalidator::~PageInvalidator() {
  {
    std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  hasTasks_.notify_all();
  hasWork_.notify_all();
  supervisor_.join();
  for (auto& worker : workers_) worker.thread.join();
}

// ---- open files ----

std::shared_ptr<PageUse> PageInvalidator::open(InodeId inode, bool& first) {
  OpenFiles& shard = open_.of(inode);
  const MutexLock lock(shard.mutex);
  auto& file = shard.files[inode];
  first = file.handles++ == 0;
  if (first) file.use = std::make_shared<PageUse>();
  return file.use;
}

void PageInvalidator::close(InodeId inode) {
  OpenFiles& shard = open_.of(inode);
  const MutexLock lock(shard.mutex);
  if (--shard.files.at(inode).handles == 0) shard.files.erase(inode);
}

std::shared_ptr<PageUse> PageInvalidator::find(InodeId inode) {
  OpenFiles& shard = open_.of(inode);
  const MutexLock lock(shard.mutex);
  const auto found = shard.files.find(inode);
  return found == shard.files.end() ? nullptr : found->second.use;
}

PageInvalidator::Files PageInvalidator::filesToWriteBack() {
  Files files;
  open_.forEach([&files](OpenFiles& shard) {
    const MutexLock lock(shard.mutex);
    for (const auto& [inode, file] : shard.files) files.emplace_back(inode, file.use);
  });
  std::erase_if(files, [](const auto& file) { return !file.second->mayHaveDirtyPages(); });
  return files;
}

// ---- tasks ----

void PageInvalidator::invalidate(InodeId inode, FileRange range, Completion done) {
  add({inode, range, false, std::move(done)});
}

void PageInvalidator::extend(InodeId inode, uint64_t sizeBytes, Completion done) {
  add({inode, {0, sizeBytes}, true, std::move(done)});
}

void PageInvalidator::writeBackMappings(const AfterWriteBack& repeats) {
  for (const auto& file : filesToWriteBack()) file.second->beginWriteBack();
  writeBackOnce(repeats);
}

void PageInvalidator::writeBackOnce(const AfterWriteBack& repeats) {
  const auto files = filesToWriteBack();
  // An earlier invalidation that is blocked makes this one do nothing.
  const auto before = stateOfWriteBack(files);
  const Completion completion = makeWaiter([this, files, before, repeats] {
    if (repeats(std::max(before, stateOfWriteBack(files))))
      completions_.after(kWriteBackPause, [this, repeats] { writeBackOnce(repeats); });
  });
  for (const auto& file : files) invalidate(file.first, kAllPages, completion);
}

// It looks in the order in which a request passes: at the kernel's queue, and then at the files.
PageUse::WriteBack PageInvalidator::stateOfWriteBack(const Files& files) const {
  using enum PageUse::WriteBack;
  const auto now = Clock::now();
  const bool hidesWriteBack = kernel_.hasQueuedRequests != nullptr;
  auto worst = hidesWriteBack && !files.empty() && kernel_.hasQueuedRequests() ? kFlowing : kIdle;
  for (const auto& file : files) {
    worst = std::max(worst, file.second->writeBack(now));
    if (hidesWriteBack) worst = std::max(worst, file.second->writeBackBehindTruncation(now));
  }
  return worst;
}

bool PageInvalidator::isNotifying() {
  const std::lock_guard lock(mutex_);
  return std::ranges::any_of(workers_, [](const Worker& each) { return each.task.has_value(); });
}

void PageInvalidator::add(Task task) {
  std::lock_guard lock(mutex_);
  tasks_.push_back(std::move(task));
  hasTasks_.notify_one();
  if (!std::exchange(watching_, true)) hasWork_.notify_one();
}

void PageInvalidator::addFirst(InodeId inode, const std::vector<FileRange>& parts,
                               const Completion& done) {
  for (const auto part : parts) tasks_.push_front({inode, part, false, done});
  hasTasks_.notify_all();
  if (!std::exchange(watching_, true)) hasWork_.notify_one();
}

// ---- workers ----

void PageInvalidator::startWorker() {
  auto& worker = workers_.emplace_back();
  try {
    worker.thread = std::thread([this, &worker] { work(worker); });
    ++idle_;
  } catch (const std::system_error& error) {
    spdlog::debug("cannot start a thread to invalidate pages: {}", error.what());
    workers_.pop_back();
  }
}

void PageInvalidator::work(Worker& worker) {
  pthread_setname_np(pthread_self(), "invalidate");
  Descriptor status(::open("/proc/thread-self/stat", O_RDONLY | O_CLOEXEC));
  std::unique_lock lock(mutex_);
  worker.status = std::move(status);
  while (!tasks_.empty() || (!stopping_ && idle_ <= kIdleWorkersMax)) {
    hasTasks_.wait(lock, [this] { return stopping_ || !tasks_.empty(); });
    if (tasks_.empty()) continue;
    auto task = std::move(tasks_.front());
    tasks_.pop_front();
    --idle_;
    ++begun_;
    perform(worker, std::move(task), lock);
    ++idle_;
  }
  --idle_;
  if (stopping_) return;
  // This thread uses nothing of the object once it has released the mutex.
  worker.thread.detach();
  workers_.erase(std::ranges::find(workers_, &worker, [](Worker& each) { return &each; }));
}

void PageInvalidator::perform(Worker& worker, Task task, std::unique_lock<std::mutex>& lock) {
  const InodeId inode = task.inode;
  const FileRange range = task.range;
  const bool extends = task.extends;
  const auto use = extends ? nullptr : find(inode);
  const auto parts = use ? use->plan(range, Clock::now()) : std::vector{range};
  if (parts == std::vector{range}) {
    worker.since = Clock::now();
    worker.task = std::move(task);
    lock.unlock();
    if (use) use->beginInvalidation(range);
    if (extends)
      kernel_.extend(inode, range.endBytes());
    else
      kernel_.invalidate(inode, range);
    if (use) use->endInvalidation();
    lock.lock();
    task = *std::exchange(worker.task, std::nullopt);
    if (worker.detour && worker.use->endDetour(*worker.detour))
      addFirst(inode, {kAllPages}, nullptr);
    worker.replaced = false;
    worker.detour.reset();
    worker.use.reset();
  } else {
    addFirst(inode, parts, task.done);
  }
  lock.unlock();
  // A completion owns its action, but usually points to nothing.
  if (task.done.use_count() != 0) completions_.after({}, [done = std::move(task.done)] {});
  lock.lock();
}

// ---- the supervisor ----

void PageInvalidator::supervise() {
  pthread_setname_np(pthread_self(), "invalidate");
  std::unique_lock lock(mutex_);
  for (int quiet = 0; !stopping_;) {
    hasWork_.wait(lock, [this] { return stopping_ || watching_; });
    const uint64_t begunBefore = begun_;
    const bool waited = !tasks_.empty();
    hasWork_.wait_for(lock, kTick, [this] { return stopping_; });
    std::vector<Completion> completions;
    bool busy = begun_ != begunBefore || !tasks_.empty();
    const auto now = Clock::now();
    for (auto& worker : workers_) {
      if (!worker.task || worker.replaced) continue;
      busy = true;
      if (now - worker.since >= kTick) completions.push_back(replaceIfBlocked(worker, now));
    }
    const bool stalled = waited && begun_ == begunBefore && idle_ == 0 && !tasks_.empty();
    if (stalled && !stopping_ && workers_.size() < kThreadsMax) startWorker();
    quiet = busy ? 0 : quiet + 1;
    if (quiet >= kQuietTicks) watching_ = false;
    lock.unlock();
    completions.clear();
    lock.lock();
  }
}

PageInvalidator::Completion PageInvalidator::replaceIfBlocked(Worker& worker,
                                                              Clock::time_point now) {
  const auto elapsed = now - worker.since;
  if (!sleepsUninterruptibly(worker.status).value_or(elapsed >= kBlockedAfter)) return nullptr;
  auto& task = *worker.task;
  if (!task.extends) {
    auto use = find(task.inode);
    worker.detour = use ? use->detour(task.range, elapsed, now) : std::nullopt;
    if (!worker.detour) return nullptr;
    worker.use = std::move(use);
    addFirst(task.inode, worker.detour->parts, task.done);
  }
  worker.replaced = true;
  return std::move(task.done);
}

}  // namespace trainfs::client
