// The latest report of lost changes from each client. It outlives the client's session, but is only
// in the memory of MDT0's leader. No clock and no I/O: times are as in ActivityTable.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "activity/records.h"

namespace trainfs::mds {

class LossTable {
 public:
  // A client chooses its name, so the key keeps it from replacing the report of another tenant.
  // True: it is the first report of that client.
  bool add(activity::Loss loss, uint64_t keyId, uint64_t nowMs) {
    if (loss.ageSeconds >= activity::kLossShownSeconds) return false;
    const uint64_t expiresMs = nowMs + ((activity::kLossShownSeconds - loss.ageSeconds) * 1000);
    Row& row = rows_[{loss.client, keyId}];
    const bool isFirst = row.expiresMs <= nowMs;
    row = {std::move(loss), expiresMs};
    if (rows_.size() <= activity::kLossesPerViewMax) return isFirst;
    rows_.erase(std::ranges::min_element(rows_, {},
                                         [](const auto& each) { return each.second.expiresMs; }));
    return false;  // A full table cannot tell a first report from a repeated one.
  }

  std::vector<activity::Loss> list(uint64_t nowMs) {
    std::erase_if(rows_, [nowMs](const auto& each) { return each.second.expiresMs <= nowMs; });
    std::vector<activity::Loss> losses;
    losses.reserve(rows_.size());
    for (const auto& [key, row] : rows_) losses.push_back(row.loss);
    return losses;
  }

 private:
  struct Row {
    activity::Loss loss;
    uint64_t expiresMs = 0;
  };
  std::map<std::pair<std::string, uint64_t>, Row> rows_;
};

}  // namespace trainfs::mds
