// A timeout that doubles each time it expires. A fixed one would discard every attempt on a peer
// that is slower than that, and the retries would keep the peer slow. It returns to its base when
// no call has been late for a minute. Belongs to one event loop, and outlives its promises.
#pragma once

#include <kj/async.h>
#include <kj/debug.h>
#include <kj/timer.h>

#include <algorithm>
#include <cstdint>

namespace trainfs {

class GrowingTimeout {
 public:
  GrowingTimeout(kj::Timer& timer, int64_t factorMax) : timer_(timer), factorMax_(factorMax) {}

  // As kj::Timer::timeoutAfter(), with a multiple of `base`.
  template <typename T>
  kj::Promise<T> limit(kj::Duration base, kj::Promise<T>&& promise) {
    return promise.exclusiveJoin(expire(base).then(
        []() -> kj::Promise<T> { return KJ_EXCEPTION(OVERLOADED, "operation timed out"); }));
  }

 private:
  static constexpr kj::Duration kMemory = 60 * kj::SECONDS;

  kj::Promise<void> expire(kj::Duration base) {
    if (timer_.now() - lateAt_ >= kMemory) factor_ = 1;
    const int64_t factor = factor_;
    const auto deadline = timer_.now() + (base * factor);
    co_await timer_.afterDelay(base);
    lateAt_ = timer_.now();
    if (timer_.now() < deadline) co_await timer_.atTime(deadline);
    factor_ = std::min(2 * factor, factorMax_);
    lateAt_ = timer_.now();
  }

  kj::Timer& timer_;
  const int64_t factorMax_;
  int64_t factor_ = 1;
  kj::TimePoint lateAt_ = kj::origin<kj::TimePoint>();
};

}  // namespace trainfs
