// Things of one kind that are under way, and what has to come after them. Any thread.
#pragma once

#include <atomic>
#include <cstddef>
#include <functional>
#include <mutex>
#include <utility>
#include <vector>

namespace trainfs::client {

class Outstanding {
 public:
  void add();
  void settled();  // one of them is over
  bool isEmpty() const { return count_ == 0; }
  // Runs `next` when there are none: now, or on the thread that settles the last. As many wait as
  // the kernel has requests under way.
  template <typename Next>
  void afterAll(Next next) {
    {
      std::lock_guard lock(mutex_);
      if (count_ != 0) {
        waiting_.push_back(std::move(next));
        return;
      }
    }
    next();
  }

 private:
  std::mutex mutex_;
  std::atomic<size_t> count_ = 0;  // changed under the mutex
  std::vector<std::function<void()>> waiting_;
};

}  // namespace trainfs::client
