#include "library/base/loop.h"

#include <chrono>

#include "library/base/process.h"

namespace trainfs::library {

void Loop::post(std::coroutine_handle<> coroutine) {
  const std::lock_guard lock(mutex_);
  ready_.push_back(coroutine);
  if (ready_.size() == 1) posted_.notify_one();
}

void Loop::runUntil(const bool& done) {
  constexpr std::chrono::seconds kLookEvery{1};
  std::vector<std::coroutine_handle<>> due;
  while (!done) {
    std::unique_lock lock(mutex_);
    posted_.wait_for(lock, kLookEvery, [this] { return !ready_.empty(); });
    due.swap(ready_);
    lock.unlock();
    leaveIfBroken();
    for (const auto coroutine : due) coroutine.resume();
    due.clear();
  }
}

}  // namespace trainfs::library
