// Decides which sessions lose delegations when the table is nearly full. Pure.
#pragma once

#include <algorithm>
#include <cstddef>
#include <functional>
#include <vector>

#include "trainfs/types.h"

namespace trainfs::mds {

struct Holding {
  SessionId session;
  size_t delegations = 0;
  friend bool operator==(const Holding&, const Holding&) = default;
};

// Returns how many delegations to recall from which session, at most `excess` in all. The largest
// holders move towards a common level, and those below it lose nothing. No session loses more than
// an eighth at once.
inline std::vector<Holding> planShedding(std::vector<Holding> holdings, size_t excess) {
  constexpr size_t kStepShare = 8;
  std::ranges::sort(holdings, std::greater(), &Holding::delegations);
  size_t above = 0, sum = 0, level = 0;
  while (above < holdings.size() && holdings[above].delegations > level) {
    sum += holdings[above++].delegations;
    level = (sum - std::min(sum, excess)) / above;
  }
  std::vector<Holding> plan;
  for (size_t i = 0; i < above && excess != 0; ++i) {
    const size_t held = holdings[i].delegations;
    const size_t count = std::min({held - level, (held + kStepShare - 1) / kStepShare, excess});
    plan.push_back({holdings[i].session, count});
    excess -= count;
  }
  return plan;
}

}  // namespace trainfs::mds
