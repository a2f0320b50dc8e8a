// The clock that measures a client's silence and its time to answer a recall. It stands still while
// the MDS is stopped, busy or behind with its input, so a delay of the MDS never counts against a
// client. It never runs faster than real time, so a lease that has expired by this clock has also
// expired for its holder. Its time points are not comparable with those of other timers. Owned by
// the MDS event loop.
#pragma once

#include <kj/async.h>
#include <kj/timer.h>

#include <algorithm>
#include <functional>

namespace trainfs::mds {

class LeaseClock final : public kj::Timer {
 public:
  // The clock checks this often that the event loop keeps up. It advances by at most kStepMax from
  // one check to the next.
  static constexpr kj::Duration kCheckInterval = 200 * kj::MILLISECONDS;
  static constexpr kj::Duration kStepMax = 250 * kj::MILLISECONDS;

  // Resolves when the event loop has polled the connections that have input now.
  using PollInput = std::function<kj::Promise<void>()>;

  explicit LeaseClock(kj::Timer& timer) : timer_(timer) {}

  // Until this is called, the clock equals the timer. Never resolves.
  kj::Promise<void> run(PollInput pollInput) {
    checkedAt_ = timer_.now();
    running_ = true;
    for (;;) {
      co_await timer_.afterDelay(kCheckInterval);
      co_await pollInput();
      auto real = timer_.now();
      stalled_ = stalledAt(real);
      checkedAt_ = real;
    }
  }

  // The total time that was not counted.
  kj::Duration stalled() const { return stalledAt(timer_.now()); }

  kj::TimePoint now() const override {
    auto real = timer_.now();
    return real - stalledAt(real);
  }
  kj::Promise<void> atTime(kj::TimePoint time) override {
    for (auto present = now(); present < time; present = now()) {
      auto delay = time - present;
      co_await timer_.afterDelay(running_ ? std::max(delay, 1 * kj::MILLISECONDS) : delay);
    }
  }
  kj::Promise<void> afterDelay(kj::Duration delay) override { return atTime(now() + delay); }

 private:
  kj::Duration stalledAt(kj::TimePoint real) const {
    if (!running_ || real - checkedAt_ <= kStepMax) return stalled_;
    return stalled_ + (real - checkedAt_ - kStepMax);
  }

  kj::Timer& timer_;
  bool running_ = false;
  kj::TimePoint checkedAt_ = kj::origin<kj::TimePoint>();
  kj::Duration stalled_ = 0 * kj::SECONDS;  // until checkedAt_
};

}  // namespace trainfs::mds
