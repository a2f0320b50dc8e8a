#include "client/base/places.h"

#include <spdlog/spdlog.h>

#include <utility>

namespace trainfs::client {

Places::Place Places::makePlace() {
  return onRelease([self = shared_from_this()] { self->giveBack(); });
}

bool Places::takeBelow(uint32_t limit, uint32_t& taken) {
  for (taken = taken_; taken < limit;)
    if (taken_.compare_exchange_weak(taken, taken + 1)) return true;
  return false;
}

Places::Place Places::take() {
  uint32_t before = 0;
  if (most_ > 1 && takeBelow(most_ - 1, before)) return makePlace();
  std::unique_lock lock(mutex_);
  ++waiting_;  // first: either this thread sees a returned place, or giveBack() sees the thread
  while (!takeBelow(most_, before)) {
    auto refuseAt = movedAt_ + patience_;
    if (std::chrono::steady_clock::now() >= refuseAt) {
      if (!std::exchange(refusing_, true))
        spdlog::warn(
            "{} reads and writes are blocked on servers with no progress; rejecting further ones",
            before);
      --waiting_;
      return nullptr;
    }
    givenBack_.wait_until(lock, refuseAt);
  }
  --waiting_;
  if (before + 1 == most_) movedAt_ = std::chrono::steady_clock::now();
  lock.unlock();
  return makePlace();
}

void Places::giveBack() {
  const bool wasFull = taken_-- >= most_;
  if (!wasFull && waiting_ == 0) return;
  {
    std::lock_guard lock(mutex_);
    if (wasFull) movedAt_ = std::chrono::steady_clock::now();
    refusing_ = false;
  }
  givenBack_.notify_one();
}

}  // namespace trainfs::client
