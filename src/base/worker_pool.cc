#include "base/worker_pool.h"

#include <pthread.h>

#include <algorithm>
#include <atomic>
#include <condition_variable>
#include <deque>
#include <exception>
#include <map>
#include <system_error>
#include <thread>
#include <vector>

#include "trainfs/base/mutex.h"

namespace trainfs {

// Tasks keep the directory of their lane open, so the lanes are limited too.
constexpr size_t kPoolTasksMax = 16384, kPoolLanesMax = 64;

struct WorkerPool::State : std::enable_shared_from_this<State> {
  struct Lane {
    std::deque<Task> tasks;
    size_t running = 0;
  };

  bool fits(const void* lane) const REQUIRES(mutex) {
    return unfinished < kPoolTasksMax && (lanes.size() < kPoolLanesMax || lanes.contains(lane));
  }

  // Moves from `task` only if it returns true.
  bool enqueue(const void* lane, Task& task) {
    MutexLock lock(mutex);
    if (closed) return false;
    const size_t laneCount = lanes.size() + (lanes.contains(lane) ? 0 : 1);
    try {
      if (threads.size() < std::min({unfinished + 1, threadsMax, laneCount * threadsPerLane}))
        threads.emplace_back([self = shared_from_this()] { self->work(); });
    } catch (const std::system_error&) {  // NOLINT(bugprone-empty-catch): fewer threads will do
    }
    if (threads.empty()) return false;
    Lane& queue = lanes[lane];
    queue.tasks.push_back(std::move(task));
    ++unfinished;
    const bool mayStart = queue.running < threadsPerLane;
    lock.unlock();
    if (mayStart) added.notify_one();
    return true;
  }

  void work() {
    if (threadName != nullptr) pthread_setname_np(pthread_self(), threadName);
    MutexLock lock(mutex);
    while (!stopping && !failure) {
      const auto lane = std::ranges::find_if(lanes, [this](const auto& each) {
        return !each.second.tasks.empty() && each.second.running < threadsPerLane;
      });
      if (lane == lanes.end()) {
        added.wait(lock);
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
      if (!failure) failure = thrown;
      const bool isLast = --lane->second.running == 0 && lane->second.tasks.empty();
      // The null lane stays, so that the data paths that use it do not allocate it for each task.
      if (isLast && lane->first != nullptr) lanes.erase(lane);
      if (unfinished-- == kPoolTasksMax || isLast || failure) finished.notify_one();
    }
  }

  // Each thread ends after the task that it is running.
  std::vector<std::thread> stop() {
    const MutexLock lock(mutex);
    closed = stopping = true;
    added.notify_all();
    return std::exchange(threads, {});
  }

  size_t threadsMax = 0, threadsPerLane = 0;
  const char* threadName = nullptr;
  Mutex mutex;
  std::condition_variable added, finished;
  std::map<const void*, Lane> lanes GUARDED_BY(mutex);
  size_t unfinished GUARDED_BY(mutex) = 0;
  std::atomic<bool> closed = false;  // to new tasks
  bool stopping GUARDED_BY(mutex) = false;
  std::exception_ptr failure GUARDED_BY(mutex);
  std::vector<std::thread> threads GUARDED_BY(mutex);
};

WorkerPool::WorkerPool(size_t threads, size_t threadsPerLane, const char* threadName)
    : state_(std::make_shared<State>()) {
  state_->threadsMax = threads;
  state_->threadsPerLane = threadsPerLane;
  state_->threadName = threadName;
}

WorkerPool::~WorkerPool() {
  for (auto& thread : state_->stop()) thread.join();
}

bool WorkerPool::hasRoom(const void* lane) {
  const MutexLock lock(state_->mutex);
  return state_->fits(lane);
}

void WorkerPool::post(const void* lane, Task task) {
  if (!state_->enqueue(lane, task) && !state_->closed) task();
}

bool WorkerPool::tryPost(Task task) {
  return state_->enqueue(nullptr, task);
}

void WorkerPool::add(const void* lane, Task task) {
  MutexLock lock(state_->mutex);
  while (!state_->failure && !state_->fits(lane)) state_->finished.wait(lock);
  if (state_->failure) std::rethrow_exception(state_->failure);
  lock.unlock();
  post(lane, std::move(task));
}

void WorkerPool::wait() {
  while (!waitFor(std::chrono::hours(1))) {
  }
}

bool WorkerPool::waitFor(std::chrono::milliseconds timeout) {
  MutexLock lock(state_->mutex);
  state_->finished.wait_for(lock, timeout, [this] {
    state_->mutex.assertHeld();
    return state_->unfinished == 0 || state_->failure;
  });
  if (state_->failure) std::rethrow_exception(state_->failure);
  return state_->unfinished == 0;
}

void WorkerPool::join() {
  state_->closed = true;
  wait();
  for (auto& thread : state_->stop()) thread.join();
}

void WorkerPool::abandon() {
  for (auto& thread : state_->stop()) thread.detach();
}

}  // namespace trainfs
