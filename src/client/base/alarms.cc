#include "client/base/alarms.h"

#include <pthread.h>

#include <algorithm>

namespace trainfs::client {

void Alarms::after(Clock::duration delay, std::function<void()> function) {
  const MutexLock lock(mutex_);
  if (stopping_) return;
  const auto time = Clock::now() + delay;
  wakeBy(time);
  due_.emplace(time, std::move(function));
}

void Alarms::stepWithin(Clock::duration delay) {
  const MutexLock lock(mutex_);
  if (stopping_) return;
  const auto time = Clock::now() + delay;
  wakeBy(time);
  stepAt_ = std::min(stepAt_, time);
}

void Alarms::wakeBy(Clock::time_point time) {
  if (!thread_.joinable()) thread_ = std::thread([this] { run(); });
  if (time < nextTime()) changed_.notify_one();
}

Alarms::Clock::time_point Alarms::nextTime() const {
  return due_.empty() ? stepAt_ : std::min(stepAt_, due_.begin()->first);
}

void Alarms::stop() {
  decltype(due_) dropped;  // destroyed without the lock
  {
    const MutexLock lock(mutex_);
    stopping_ = true;
    dropped.swap(due_);
  }
  changed_.notify_one();
  if (thread_.joinable()) thread_.join();
}

void Alarms::run() {
  if (threadName_ != nullptr) pthread_setname_np(pthread_self(), threadName_);
  MutexLock lock(mutex_);
  while (!stopping_) {
    if (const auto next = nextTime(); next == kNever) {
      changed_.wait(lock);
    } else if (next > Clock::now()) {
      changed_.wait_until(lock, next);
    } else if (next == stepAt_) {
      stepAt_ = kNever;
      lock.unlock();
      step_();
      lock.lock();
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
