// Finds the objects that are hot: several sessions read them, and they make up much of one worker's
// reads. Belongs to that worker. It has no clock and does no I/O.
#pragma once

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>

#include "trainfs/types.h"

namespace trainfs::oss {

class RecentReads {
 public:
  using Instant = std::chrono::steady_clock::time_point;

  // An object is hot if it has kHotReads of the last kReads reads, from kHotSessions sessions.
  static constexpr size_t kReads = 128, kHotReads = kReads / 4, kHotSessions = 3;
  static constexpr std::chrono::seconds kLifetime{10};  // older reads do not count

  void add(const ObjectId& object, uint64_t session, Instant now) {
    reads_[next_++ % kReads] = {std::hash<ObjectId>{}(object), session, now};
  }

  bool isHot(const ObjectId& object, Instant now) const {
    const size_t hash = std::hash<ObjectId>{}(object);
    std::array<uint64_t, kHotSessions> sessions{};  // no session has the number 0
    size_t reads = 0, distinct = 0;
    for (const Read& read : reads_) {
      if (read.objectHash != hash || now - read.at > kLifetime) continue;
      ++reads;
      if (distinct < kHotSessions && std::ranges::count(sessions, read.session) == 0)
        sessions[distinct++] = read.session;
    }
    return reads >= kHotReads && distinct == kHotSessions;
  }

 private:
  struct Read {
    size_t objectHash = 0;
    uint64_t session = 0;
    Instant at;
  };

  std::array<Read, kReads> reads_{};
  size_t next_ = 0;
};

}  // namespace trainfs::oss
