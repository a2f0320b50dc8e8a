// A timer that asks the clock each time. An event loop's own knows the time at which the loop woke
// up last, and the process may have stood still since: a lease that is counted from then would end
// here before it does for its holder. Owned by that event loop.
#pragma once

#include <kj/timer.h>

namespace trainfs::mds {

class PreciseTimer final : public kj::Timer {
 public:
  // `timer` goes by `clock`. Both outlive this.
  PreciseTimer(kj::Timer& timer, const kj::MonotonicClock& clock) : timer_(timer), clock_(clock) {}

  kj::TimePoint now() const override { return clock_.now(); }
  kj::Promise<void> atTime(kj::TimePoint time) override { return timer_.atTime(time); }
  kj::Promise<void> afterDelay(kj::Duration delay) override { return atTime(now() + delay); }

 private:
  kj::Timer& timer_;
  const kj::MonotonicClock& clock_;
};

}  // namespace trainfs::mds
