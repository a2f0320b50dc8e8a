// What the storage reports about the log that it retains for other replicas. Plain data.
#pragma once

#include <cstdint>
#include <vector>

#include "mds/state/model/log_entry.h"

namespace trainfs::mds {

// The terms of consecutive entries.
struct LogTerms {
  uint64_t firstIndex = 0;
  std::vector<LogPosition> ends = {};  // the last entry of each term

  uint64_t endIndex() const { return ends.empty() ? firstIndex : ends.back().index + 1; }
  // The entries from endIndex() up to `last` have its term.
  void extendTo(LogPosition last) {
    if (!ends.empty() && ends.back().term == last.term) ends.pop_back();
    ends.push_back(last);
  }
};

struct Retention {
  uint64_t bytes = 0;  // retained from some entry on
  uint64_t limitBytes = UINT64_MAX;
  uint64_t storeBytes = 0;
};

}  // namespace trainfs::mds
