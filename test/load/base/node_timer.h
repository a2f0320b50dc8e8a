// The timer of the simulated nodes. The event loop runs its own timers ahead of sockets that are
// ready, so a busy generator would time out requests whose replies have long arrived. A real client
// has a CPU of its own and does not do that. This timer fires only when its owner says that the
// input up to that time has been read. Owned by the generator's one thread.
#pragma once

#include <kj/timer.h>

namespace trainfs::load {

class NodeTimer final : public kj::Timer {
 public:
  explicit NodeTimer(kj::Timer& real) : real_(real), pending_(real.now()) {}

  void inputReadUntil(kj::TimePoint time) { pending_.advanceTo(time); }

  kj::TimePoint now() const override { return real_.now(); }
  kj::Promise<void> atTime(kj::TimePoint time) override { return pending_.atTime(time); }
  // The loop's time dates from its last poll, and thousands of clients may have run since.
  kj::Promise<void> afterDelay(kj::Duration delay) override {
    return atTime(kj::systemPreciseMonotonicClock().now() + delay);
  }

 private:
  kj::Timer& real_;
  kj::TimerImpl pending_;
};

}  // namespace trainfs::load
