// Runs tasks on a limited number of threads, which it starts when they are needed. Each kind of
// work that can block has a pool of its own, so that it delays no other kind. Thread-safe, but only
// the owner's thread may call the functions that block.
//
// Each task belongs to a lane, which is usually the directory that it works in. The tasks of a lane
// start in order, and those of the null lane start before all others.
#pragma once

#include <chrono>
#include <functional>
#include <memory>
#include <utility>

namespace trainfs {

class WorkerPool {
 public:
  using Task = std::function<void()>;

  // Without a `threadName`, the threads inherit theirs.
  explicit WorkerPool(size_t threads, const char* threadName = nullptr)
      : WorkerPool(threads, threads, threadName) {}
  // For tasks that change directories. Many threads let their requests share the flushes of the
  // MDS's log, but the kernel changes one directory for one caller at a time.
  static WorkerPool forChanges() { return {96, 3, nullptr}; }
  // Waits for the running tasks, and drops the others.
  ~WorkerPool();
  WorkerPool(const WorkerPool&) = delete;
  WorkerPool& operator=(const WorkerPool&) = delete;

  // False while too many tasks or lanes are unfinished.
  bool hasRoom(const void* lane);
  // Ignores those limits and does not wait, so a task may call it. If `threads` is 0, or no thread
  // can be started, the caller runs the task at once.
  void post(const void* lane, Task task);
  // For an owner that never runs a task itself and does not wait for failures: an exception in the
  // task ends the process. False: the pool has stopped or has no thread, so the task never runs.
  bool submit(auto task) {
    return tryPost([task = std::move(task)]() noexcept { task(); });
  }

  // These block. After a task has thrown, no other starts, and they rethrow its exception.
  void add(const void* lane, Task task);  // waits for room
  void wait();
  bool waitFor(std::chrono::milliseconds timeout);  // true: all tasks have ended
  void join();                                      // refuses further tasks, and runs the rest

  // Starts no more tasks, and leaves the running ones behind. They must own all that they use.
  void abandon();

 private:
  struct State;

  WorkerPool(size_t threads, size_t threadsPerLane, const char* threadName);
  bool tryPost(Task task);

  const std::shared_ptr<State> state_;  // the threads share it, because they can outlive the pool
};

}  // namespace trainfs
