// The figures of clients and servers as they tell them (docs/formats/stats.md). What does not belong
// is left out. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <string>

namespace trainfs::tfs {

struct TimerFigures {
  uint64_t count = 0, errors = 0, bytes = 0;
  uint64_t nanoseconds = 0, longest = 0;
  uint64_t queue = 0, wire = 0, server = 0, disk = 0;  // of the nanoseconds
  std::map<unsigned, uint64_t> buckets;                // bucket n: below 2^n microseconds

  void add(const TimerFigures& more);
  TimerFigures since(const TimerFigures& before) const;
  // An upper bound of what `share` of all took, in microseconds; at most the longest.
  uint64_t quantileMicroseconds(double share) const;
};

struct Stats {
  std::map<std::string, uint64_t> counters;
  std::map<std::string, TimerFigures> timers;
  // What has changed; all, if the mount was made or the server started anew in between.
  Stats since(const Stats& before) const;
};
Stats parseStats(const std::string& text);

}  // namespace trainfs::tfs
