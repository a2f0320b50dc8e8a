// Compares the clocks of different nodes (docs/design/clocks.md). Pure.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <vector>

#include "trainfs/types.h"

namespace trainfs {

// Clocks that differ by more than this disagree. From kLevelClockSteps on, apply() depends on it.
inline constexpr std::chrono::seconds kClockTolerance{5};

// Whether a clock must have been wrong if it is `now` after it was `time`.
inline bool isFarAhead(Time time, Time now) {
  return time.seconds > now.seconds &&
         static_cast<uint64_t>(time.seconds) - static_cast<uint64_t>(now.seconds) >
             static_cast<uint64_t>(kClockTolerance.count());
}

inline Time nextNanosecond(Time time) {
  return time.nanoseconds < 999'999'999 ? Time{time.seconds, time.nanoseconds + 1}
                                        : Time{time.seconds + 1, 0};
}

// Of two middle readings, returns the one nearer to `expected`. There must be at least one.
inline int64_t medianClock(std::vector<int64_t> readings, int64_t expected) {
  std::ranges::sort(readings);
  const int64_t lower = readings[(readings.size() - 1) / 2];
  const int64_t upper = readings[readings.size() / 2];
  return expected - lower <= upper - expected ? lower : upper;
}

// The peer has read its clock between the two local times. Returns the smallest difference that
// explains this, so a slow reply never looks like skew.
inline int64_t remoteClockAheadMs(int64_t remoteMs, std::chrono::system_clock::time_point sentAt,
                                  std::chrono::system_clock::time_point repliedAt) {
  const auto milliseconds = [](std::chrono::system_clock::time_point time) -> int64_t {
    return time.time_since_epoch() / std::chrono::milliseconds(1);
  };
  remoteMs = std::clamp<int64_t>(remoteMs, 0, INT64_MAX / 4);
  return remoteMs - std::max(std::min(remoteMs, milliseconds(repliedAt)), milliseconds(sentAt));
}

}  // namespace trainfs
