// Runs tasks on a limited number of threads, which it starts when they are needed. Thread-safe, but
// only the owner's thread may call the functions that block.
//
// Each task belongs to a lane, which is usually the directory that it works in. The tasks of a lane
// start in order, and those of the null lane start before all others.
#pragma once

#include <chrono>
#include <condition_variable>
#include <deque>
#include <exception>
#include <functional>
#include <map>
#include <thread>
#include <vector>

#include "trainfs/base/mutex.h"

namespace trainfs::tfs {

class WorkerPool {
 public:
  using Task = std::function<void()>;

  // If `threads` is 0, or no thread can be started, the caller runs each task at once.
  explicit WorkerPool(size_t threads) : WorkerPool(threads, threads) {}
  // For tasks that change directories. Many threads let their requests share the flushes of the
  // MDS's log, but the kernel changes one directory for one caller at a time.
  static WorkerPool forChanges() { return {96, 3}; }
  // Waits for the running tasks, and drops the others.
  ~WorkerPool();
  WorkerPool(const WorkerPool&) = delete;
  WorkerPool& operator=(const WorkerPool&) = delete;

  // False while too many tasks or lanes are unfinished.
  bool hasRoom(const void* lane);
  // Ignores those limits and does not block, so a task may call it.
  void post(const void* lane, Task task);

  // These block. After a task has thrown, no other starts, and they rethrow its exception.
  void add(const void* lane, Task task);  // waits for room
  void wait();
  bool waitFor(std::chrono::milliseconds timeout);  // true: all tasks have ended

 private:
  struct Lane {
    std::deque<Task> tasks;
    size_t running = 0;
  };

  WorkerPool(size_t threads, size_t threadsPerLane)
      : threadsMax_(threads), threadsPerLane_(threadsPerLane) {}
  bool fits(const void* lane) const REQUIRES(mutex_);
  void work();

  const size_t threadsMax_, threadsPerLane_;
  Mutex mutex_;
  std::condition_variable added_, finished_;
  std::map<const void*, Lane> lanes_ GUARDED_BY(mutex_);
  size_t unfinished_ GUARDED_BY(mutex_) = 0;
  bool stopping_ GUARDED_BY(mutex_) = false;
  std::exception_ptr failure_ GUARDED_BY(mutex_);
  std::vector<std::thread> threads_ GUARDED_BY(mutex_);
};

}  // namespace trainfs::tfs
