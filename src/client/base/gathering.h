// What nobody waits for is done at once if it is rare, and together where much of it comes: then it
// shares messages, and flushes of the log. Any thread.
#pragma once

#include <functional>
#include <mutex>
#include <utility>
#include <vector>

namespace trainfs::client {

class Gathering {
 public:
  // True: it is done, and what follows waits: tick() is to be called from now on.
  bool add(std::function<void()> work) {
    std::unique_lock lock(mutex_);
    bool first = !std::exchange(gathers_, true);
    waiting_.push_back(std::move(work));
    if (first || waiting_.size() >= kWaitingMax) run(lock);
    return first;
  }
  // Does what waits. False: there was nothing, and no more ticks are needed.
  bool tick() {
    std::unique_lock lock(mutex_);
    bool any = gathers_ = !waiting_.empty();
    run(lock);
    return any;
  }
  void hurry() {
    std::unique_lock lock(mutex_);
    run(lock);
  }

 private:
  static constexpr size_t kWaitingMax = 64;

  void run(std::unique_lock<std::mutex>& lock) {
    auto all = std::exchange(waiting_, {});
    lock.unlock();
    for (auto& work : all) work();
  }

  std::mutex mutex_;
  std::vector<std::function<void()>> waiting_;
  bool gathers_ = false;
};

}  // namespace trainfs::client
