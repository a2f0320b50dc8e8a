#include "client/base/idle_gate.h"

#include <utility>

namespace trainfs::client {

bool IdleGate::enter() {
  const MutexLock lock(mutex_);
  ++uses_;
  return closedBy_.empty();
}

void IdleGate::leave() {
  const auto now = BootClock::now();
  const MutexLock lock(mutex_);
  --uses_;
  lastUse_ = now;
}

void IdleGate::whenOpen(std::function<void()> next) {
  {
    const MutexLock lock(mutex_);
    waiters_.push_back(std::move(next));
  }
  releaseWaiters();
}

bool IdleGate::close(uint16_t mdt, BootClock::duration unusedFor) {
  const MutexLock lock(mutex_);
  if (uses_ != 0 || BootClock::now() - lastUse_ < unusedFor) return false;
  closedBy_.insert(mdt);
  return true;
}

void IdleGate::open(uint16_t mdt) {
  {
    const MutexLock lock(mutex_);
    closedBy_.erase(mdt);
  }
  releaseWaiters();
}

void IdleGate::openAll() {
  {
    const MutexLock lock(mutex_);
    closedBy_.clear();
  }
  releaseWaiters();
}

void IdleGate::releaseWaiters() {
  std::vector<std::function<void()>> waiters;
  {
    const MutexLock lock(mutex_);
    if (closedBy_.empty()) waiters.swap(waiters_);
  }
  for (const auto& next : waiters) next();
}

}  // namespace trainfs::client
