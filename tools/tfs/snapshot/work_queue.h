// Runs tasks on several threads, so that their requests share the flushes of the MDS's log. One
// thread adds tasks.
#pragma once

#include <condition_variable>
#include <deque>
#include <exception>
#include <functional>
#include <mutex>
#include <thread>
#include <utility>
#include <vector>

namespace trainfs::tfs {

class WorkQueue {
 public:
  WorkQueue() = default;
  // Drops the tasks that have not begun.
  ~WorkQueue() {
    {
      const std::lock_guard lock(mutex_);
      stopping_ = true;
    }
    added_.notify_all();
    for (auto& thread : threads_) thread.join();
  }
  WorkQueue(const WorkQueue&) = delete;
  WorkQueue& operator=(const WorkQueue&) = delete;

  // Both rethrow the first exception of a task.
  void add(std::function<void()> task) {
    std::unique_lock lock(mutex_);
    finished_.wait(lock, [this] { return unfinished_ < kTasksMax || failure_; });
    if (failure_) std::rethrow_exception(failure_);
    tasks_.push_back(std::move(task));
    if (++unfinished_ > threads_.size() && threads_.size() < kThreadsMax)
      threads_.emplace_back([this] { work(); });
    added_.notify_one();
  }
  void wait() {
    std::unique_lock lock(mutex_);
    finished_.wait(lock, [this] { return unfinished_ == 0 || failure_; });
    if (failure_) std::rethrow_exception(failure_);
  }

 private:
  static constexpr size_t kThreadsMax = 24, kTasksMax = 256;

  void work() {
    std::unique_lock lock(mutex_);
    for (;;) {
      added_.wait(lock, [this] { return stopping_ || !tasks_.empty(); });
      if (stopping_ || failure_) return;
      auto task = std::move(tasks_.front());
      tasks_.pop_front();
      lock.unlock();
      std::exception_ptr failure;
      try {
        std::exchange(task, nullptr)();
      } catch (...) {
        failure = std::current_exception();
      }
      lock.lock();
      if (!failure_) failure_ = failure;
      --unfinished_;
      finished_.notify_one();
    }
  }

  std::mutex mutex_;
  std::condition_variable added_, finished_;
  std::deque<std::function<void()>> tasks_;
  size_t unfinished_ = 0;
  bool stopping_ = false;
  std::exception_ptr failure_;
  std::vector<std::thread> threads_;
};

}  // namespace trainfs::tfs
