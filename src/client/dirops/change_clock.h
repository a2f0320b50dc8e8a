// Dates the local changes of one MDT. A change must not be dated after the MDS's clock, which
// orders replies, nor before an earlier write, which this node's clock dates. Its owner guards it.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>

#include "trainfs/types.h"

namespace trainfs::client {

class ChangeClock {
 public:
  using Clock = std::chrono::steady_clock;
  // How long the node's clock is ignored after the MDS has found a change ahead of its own.
  static constexpr std::chrono::seconds kDistrustTime{60};

  // The MDS's clock showed `time` at some moment between the request and the reply.
  struct Reading {
    Time time;
    Clock::time_point sentAt, repliedAt;
  };
  void note(const Reading& reading) { last_ = reading; }

  void noteRetimed(Clock::time_point now) {
    latest_ = {};
    distrustedUntil_ = now + kDistrustTime;
  }

  // The node's time if the MDS's clock may show the same. Otherwise the least that it can show.
  Time next(Time ofNode, Clock::time_point now) {
    if (now >= distrustedUntil_ && ofNode <= advanced(now - last_.sentAt))
      latest_ = std::max(latest_, ofNode);
    return latest_ = std::max(latest_, advanced(now - last_.repliedAt));
  }

 private:
  Time advanced(std::chrono::nanoseconds by) const {
    constexpr int64_t kPerSecond = 1'000'000'000;
    const int64_t nanoseconds = last_.time.nanoseconds + by.count();
    return {last_.time.seconds + (nanoseconds / kPerSecond),
            static_cast<uint32_t>(nanoseconds % kPerSecond)};
  }

  Reading last_;
  Time latest_;
  Clock::time_point distrustedUntil_;
};

}  // namespace trainfs::client
