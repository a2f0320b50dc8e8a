// Runs tasks on several threads, so that their requests share the flushes of the MDS's log. One
// thread adds tasks.
#pragma once

#include <algorithm>
#include <condition_variable>
#include <deque>
#include <exception>
#include <functional>
#include <map>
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

  // The kernel changes a directory for one caller at a time, so only a few tasks of one `directory`
  // run at once. Both functions rethrow the first exception of a task.
  void add(const void* directory, std::function<void()> task) {
    std::unique_lock lock(mutex_);
    finished_.wait(lock, [&] {
      return failure_ ||
             (unfinished_ < kTasksMax && (lanes_.size() < kLanesMax || lanes_.contains(directory)));
    });
    if (failure_) std::rethrow_exception(failure_);
    lanes_[directory].tasks.push_back(std::move(task));
    ++unfinished_;
    if (threads_.size() < std::min({unfinished_, kThreadsMax, lanes_.size() * kThreadsPerLane}))
      threads_.emplace_back([this] { work(); });
    if (lanes_[directory].running < kThreadsPerLane) added_.notify_one();
  }
  void wait() {
    std::unique_lock lock(mutex_);
    finished_.wait(lock, [this] { return unfinished_ == 0 || failure_; });
    if (failure_) std::rethrow_exception(failure_);
  }

 private:
  static constexpr size_t kThreadsMax = 96, kThreadsPerLane = 3, kLanesMax = 64, kTasksMax = 16384;

  struct Lane {
    std::deque<std::function<void()>> tasks;
    size_t running = 0;
  };

  void work() {
    std::unique_lock lock(mutex_);
    for (;;) {
      auto lane = lanes_.end();
      added_.wait(lock, [&] {
        lane = std::ranges::find_if(lanes_, [](const auto& each) {
          return !each.second.tasks.empty() && each.second.running < kThreadsPerLane;
        });
        return stopping_ || lane != lanes_.end();
      });
      if (stopping_ || failure_) return;
      auto task = std::move(lane->second.tasks.front());
      lane->second.tasks.pop_front();
      ++lane->second.running;
      lock.unlock();
      std::exception_ptr failure;
      try {
        std::exchange(task, nullptr)();
      } catch (...) {
        failure = std::current_exception();
      }
      lock.lock();
      if (!failure_) failure_ = failure;
      const bool isLast = --lane->second.running == 0 && lane->second.tasks.empty();
      if (isLast) lanes_.erase(lane);
      if (unfinished_-- == kTasksMax || isLast || failure_) finished_.notify_one();
    }
  }

  std::mutex mutex_;
  std::condition_variable added_, finished_;
  std::map<const void*, Lane> lanes_;
  size_t unfinished_ = 0;
  bool stopping_ = false;
  std::exception_ptr failure_;
  std::vector<std::thread> threads_;
};

}  // namespace trainfs::tfs
