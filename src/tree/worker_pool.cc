#include "tree/worker_pool.h"

#include <algorithm>
#include <system_error>
#include <utility>

namespace trainfs::tfs {

// Tasks keep the directory of their lane open, so the lanes are limited too.
constexpr size_t kPoolTasksMax = 16384, kPoolLanesMax = 64;

WorkerPool::~WorkerPool() {
  MutexLock lock(mutex_);
  stopping_ = true;
  auto threads = std::move(threads_);
  lock.unlock();
  added_.notify_all();
  for (auto& thread : threads) thread.join();
}

bool WorkerPool::fits(const void* lane) const {
  return unfinished_ < kPoolTasksMax && (lanes_.size() < kPoolLanesMax || lanes_.contains(lane));
}

bool WorkerPool::hasRoom(const void* lane) {
  const MutexLock lock(mutex_);
  return fits(lane);
}

void WorkerPool::post(const void* lane, Task task) {
  MutexLock lock(mutex_);
  if (stopping_) return;
  const size_t lanes = lanes_.size() + (lanes_.contains(lane) ? 0 : 1);
  try {
    if (threads_.size() < std::min({unfinished_ + 1, threadsMax_, lanes * threadsPerLane_}))
      threads_.emplace_back([this] { work(); });
  } catch (const std::system_error&) {  // NOLINT(bugprone-empty-catch): fewer threads will do
  }
  if (threads_.empty()) {
    lock.unlock();
    return task();
  }
  Lane& queue = lanes_[lane];
  queue.tasks.push_back(std::move(task));
  ++unfinished_;
  if (queue.running < threadsPerLane_) added_.notify_one();
}

void WorkerPool::add(const void* lane, Task task) {
  MutexLock lock(mutex_);
  while (!failure_ && !fits(lane)) finished_.wait(lock);
  if (failure_) std::rethrow_exception(failure_);
  lock.unlock();
  post(lane, std::move(task));
}

void WorkerPool::wait() {
  while (!waitFor(std::chrono::hours(1))) {
  }
}

bool WorkerPool::waitFor(std::chrono::milliseconds timeout) {
  MutexLock lock(mutex_);
  finished_.wait_for(lock, timeout, [this] {
    mutex_.assertHeld();
    return unfinished_ == 0 || failure_;
  });
  if (failure_) std::rethrow_exception(failure_);
  return unfinished_ == 0;
}

void WorkerPool::work() {
  MutexLock lock(mutex_);
  while (!stopping_ && !failure_) {
    const auto lane = std::ranges::find_if(lanes_, [this](const auto& each) {
      return !each.second.tasks.empty() && each.second.running < threadsPerLane_;
    });
    if (lane == lanes_.end()) {
      added_.wait(lock);
      continue;
    }
    auto task = std::move(lane->second.tasks.front());
    lane->second.tasks.pop_front();
    ++lane->second.running;
    lock.unlock();
    std::exception_ptr thrown;
    try {
      std::exchange(task, nullptr)();
    } catch (...) {
      thrown = std::current_exception();
    }
    lock.lock();
    if (!failure_) failure_ = thrown;
    const bool isLast = --lane->second.running == 0 && lane->second.tasks.empty();
    if (isLast) lanes_.erase(lane);
    if (unfinished_-- == kPoolTasksMax || isLast || failure_) finished_.notify_one();
  }
}

}  // namespace trainfs::tfs
