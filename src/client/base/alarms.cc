#include "client/base/alarms.h"

#include <utility>

namespace trainfs::client {

void Alarms::after(Clock::duration delay, std::function<void()> function) {
  std::lock_guard lock(mutex_);
  if (stopping_) return;
  if (!thread_.joinable()) thread_ = std::thread([this] { run(); });
  const auto added = due_.emplace(Clock::now() + delay, std::move(function));
  if (added == due_.begin()) changed_.notify_one();
}

void Alarms::stop() {
  decltype(due_) dropped;  // destroyed without the lock
  {
    std::lock_guard lock(mutex_);
    stopping_ = true;
    dropped.swap(due_);
  }
  changed_.notify_one();
  if (thread_.joinable()) thread_.join();
}

void Alarms::run() {
  std::unique_lock lock(mutex_);
  while (!stopping_) {
    if (due_.empty()) {
      changed_.wait(lock);
    } else if (const auto next = due_.begin()->first; next > Clock::now()) {
      changed_.wait_until(lock, next);
    } else {
      auto alarm = due_.extract(due_.begin());
      lock.unlock();
      alarm.mapped()();
      alarm = {};
      lock.lock();
    }
  }
}

}  // namespace trainfs::client
