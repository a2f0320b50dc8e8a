// Holds back the requests that a limit of `tfs qos` delays, and starts them on a thread of its own,
// which lives as long as the mount. Thread-safe.
//
// The kernel keeps pages and directories locked for a request, and an invalidation waits for them.
// So all requests start early when a recall is waiting. They have been charged all the same.
#pragma once

#include <chrono>
#include <functional>
#include <map>

#include "client/base/alarms.h"

namespace trainfs::client {

class Throttle {
 public:
  using Clock = std::chrono::steady_clock;
  static constexpr size_t kWaitingMax = 1024;
  static constexpr std::chrono::milliseconds kLookEvery{100};

  struct Hooks {
    std::function<bool()> isRecallWaiting;
    std::function<bool(int thread)> isKilled;
  };
  explicit Throttle(Hooks hooks) : hooks_(std::move(hooks)) {}
  ~Throttle() { stop(); }
  Throttle(const Throttle&) = delete;
  Throttle& operator=(const Throttle&) = delete;

  // `prepare` returns what starts the request. False: it was not called, and the request must
  // start now.
  bool hold(Clock::time_point until, int thread,
            const std::function<std::function<void()>()>& prepare);
  void startAll();
  // While it is suspended, it starts all requests and holds none.
  void suspend(bool suspended);
  bool isEmpty();
  void stop();  // starts what is left, on the calling thread

 private:
  struct Waiting {
    int thread;
    std::function<void()> start;
  };
  void step();
  void look() REQUIRES(mutex_);
  void hurry(const std::function<bool(const Waiting&)>& which) REQUIRES(mutex_);

  const Hooks hooks_;
  Mutex mutex_;
  std::multimap<Clock::time_point, Waiting> waiting_ GUARDED_BY(mutex_);
  Clock::time_point nextLook_ GUARDED_BY(mutex_);
  bool isSuspended_ GUARDED_BY(mutex_) = false, isStopping_ GUARDED_BY(mutex_) = false;
  bool isStarting_ GUARDED_BY(mutex_) = false, recallWasWaiting_ GUARDED_BY(mutex_) = false;
  Alarms timer_{"throttle", [this] { step(); }};
};

}  // namespace trainfs::client
