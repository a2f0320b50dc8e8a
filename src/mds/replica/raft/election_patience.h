// The election timeout of a replica that lacks CPU time. Such a replica would take its own delays
// for a dead leader, and each election makes all OSTs and clients reconnect, which adds to the
// load. A longer timeout is always safe: the leader's lease relies only on the base. Pure.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <vector>

namespace trainfs::mds {

class ElectionPatience {
 public:
  using Time = std::chrono::milliseconds;

  ElectionPatience(Time base, int64_t factorMax) : base_(base), longest_(base * factorMax) {}

  // A timer has fired `late` after its time. Returns the timeout to use from now on.
  Time noteTimer(Time now, Time late) {
    while (!delays_.empty() && now - delays_.front().at > kMemory) delays_.pop_front();
    if (late * kTimeoutPerDelay > base_) delays_.push_back({now, late});
    if (delays_.size() <= kIgnoredDelays) return base_;
    std::vector<Time> longestFirst;
    longestFirst.reserve(delays_.size());
    for (const Delay& delay : delays_) longestFirst.push_back(delay.late);
    std::ranges::sort(longestFirst, std::greater());
    return std::min<Time>(longestFirst[kIgnoredDelays] * kTimeoutPerDelay, longest_);
  }

 private:
  struct Delay {
    Time at, late;
  };
  static constexpr Time kMemory = std::chrono::minutes(1);
  static constexpr int64_t kTimeoutPerDelay = 8;
  static constexpr size_t kIgnoredDelays = 3;  // a few pauses are no overload

  const Time base_, longest_;
  std::deque<Delay> delays_;  // of the last kMemory, so fewer than kMemory / base * 8
};

}  // namespace trainfs::mds
