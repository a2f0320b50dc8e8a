// Decides when to check all connections and sessions against the key policy. After a change, that
// is every time. Otherwise only a key can expire, and the pause grows with the number of
// connections. Pure.
#pragma once

#include <kj/time.h>

#include <algorithm>
#include <cstdint>

namespace trainfs::mds {

class ReviewPace {
 public:
  struct Inputs {
    uint64_t policyVersion = 0, ownKey = 0, leadingTerm = 0;
    friend bool operator==(const Inputs&, const Inputs&) = default;
  };
  static constexpr kj::Duration kPausePerConnection = 500 * kj::MICROSECONDS;
  static constexpr kj::Duration kPauseMax = 5 * kj::SECONDS;

  // A handshake that began before a change takes at most `handshakeMax`.
  explicit ReviewPace(kj::Duration handshakeMax) : handshakeMax_(handshakeMax) {}

  bool isDue(const Inputs& inputs, uint32_t connections, kj::TimePoint now) {
    if (inputs != inputs_) changedAt_ = now;
    inputs_ = inputs;
    const auto pause = std::min(kPausePerConnection * int64_t{connections}, kPauseMax);
    if (now - changedAt_ > handshakeMax_ && now - reviewedAt_ < pause) return false;
    reviewedAt_ = now;
    return true;
  }

 private:
  const kj::Duration handshakeMax_;
  Inputs inputs_;
  kj::TimePoint changedAt_ = kj::origin<kj::TimePoint>();
  kj::TimePoint reviewedAt_ = kj::origin<kj::TimePoint>();
};

}  // namespace trainfs::mds
