// What nobody waits for is done at once if it is rare, and together where much of it comes: then it
// shares messages, and flushes of the log. Any thread.
#pragma once

#include <algorithm>
#include <chrono>
#include <functional>
#include <iterator>
#include <mutex>
#include <utility>
#include <vector>

namespace trainfs::client {

class Gathering {
 public:
  using Clock = std::chrono::steady_clock;

  // Only hurry() does the work before `delay` is over. True: tick() is to be called from now on.
  bool add(std::function<void()> work, Clock::duration delay = {}) {
    std::unique_lock lock(mutex_);
    const auto now = Clock::now();
    bool first = !std::exchange(gathers_, true);
    waiting_.push_back({std::move(work), now + delay});
    if (first || waiting_.size() >= kWaitingMax) run(lock, now);
    return first;
  }
  // Does what waits. False: there was nothing, and no more ticks are needed.
  bool tick() {
    std::unique_lock lock(mutex_);
    bool any = gathers_ = !waiting_.empty();
    run(lock, Clock::now());
    return any;
  }
  void hurry() {
    std::unique_lock lock(mutex_);
    run(lock, Clock::time_point::max());
  }

 private:
  static constexpr size_t kWaitingMax = 64;

  struct Work {
    std::function<void()> run;
    Clock::time_point dueAt;
  };

  void run(std::unique_lock<std::mutex>& lock, Clock::time_point now) {
    const auto end = std::ranges::find_if(waiting_, [now](auto& work) { return work.dueAt > now; });
    const std::vector due(std::move_iterator(waiting_.begin()), std::move_iterator(end));
    waiting_.erase(waiting_.begin(), end);
    lock.unlock();
    for (auto& work : due) work.run();
  }

  std::mutex mutex_;
  std::vector<Work> waiting_;
  bool gathers_ = false;
};

}  // namespace trainfs::client
