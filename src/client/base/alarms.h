// The client's timer. It runs functions after a delay, one at a time, on a thread that starts with
// the first one and lives until stop(). Functions on the shared instance, Client::alarms(), must
// not block. Callers bound the number of alarms by the requests that they have in flight.
// Thread-safe.
#pragma once

#include <chrono>
#include <condition_variable>
#include <functional>
#include <map>
#include <thread>
#include <utility>

#include "trainfs/base/mutex.h"

namespace trainfs::client {

class Alarms {
 public:
  using Clock = std::chrono::steady_clock;

  Alarms() = default;
  // For a module with recurring work. With a null `threadName`, the thread inherits its name.
  Alarms(const char* threadName, std::function<void()> step)
      : threadName_(threadName), step_(std::move(step)) {}
  ~Alarms() { stop(); }
  Alarms(const Alarms&) = delete;
  Alarms& operator=(const Alarms&) = delete;

  void after(Clock::duration delay, std::function<void()> function);
  // Runs the step after `delay` at the latest. One run serves all calls made before it starts.
  void stepWithin(Clock::duration delay);
  // Waits for the function that is running. Pending and later ones never run.
  void stop();

 private:
  static constexpr auto kNever = Clock::time_point::max();

  void wakeBy(Clock::time_point time) REQUIRES(mutex_);
  Clock::time_point nextTime() const REQUIRES(mutex_);
  void run();

  const char* const threadName_ = nullptr;
  const std::function<void()> step_;
  Mutex mutex_;
  std::condition_variable changed_;
  std::multimap<Clock::time_point, std::function<void()>> due_ GUARDED_BY(mutex_);
  Clock::time_point stepAt_ GUARDED_BY(mutex_) = kNever;
  bool stopping_ GUARDED_BY(mutex_) = false;
  std::thread thread_;  // started under mutex_, and never once stopping_ is set
};

}  // namespace trainfs::client
