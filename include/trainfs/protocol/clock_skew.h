// Compares a clock that a peer has reported with the local one. Pure.
#pragma once

#include <algorithm>
#include <chrono>
#include <cstdint>

namespace trainfs {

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
