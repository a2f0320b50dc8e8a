// The chain table of a checkpoint or a surviving replica may be stale: members have moved or fallen
// behind since. A recovered MDT0 therefore suspends every chain, and adopts the newest row that the
// OSTs remember. See docs/design/recovery.md. Pure.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "mds/cluster/chains/table.h"

namespace trainfs::mds::chains {

// No member serves it or counts as complete, so only adoption or `tfs chain force` revives it.
// A parity group cannot be forced.
ChainRow suspended(ChainRow row);
bool isSuspended(const ChainRow& row);

class Adoption {
 public:
  using Moment = std::chrono::nanoseconds;

  // `patience`: how long it waits for a serving member once a majority of them has reported.
  Adoption(const ChainTable& table, Moment patience, Moment now);

  // While this is true, no chain may be created: its ID may be one that an OST still knows.
  bool isBusy(Moment now) const { return !waiting_.empty() && now < deadline_; }
  void report(uint32_t ost, const std::vector<ChainRow>& rows, const ChainTable& table, Moment now);
  // The rows that can replace those of the table now.
  std::vector<ChainRow> takeDue(const ChainTable& table, Moment now);

 private:
  struct Candidate {
    std::optional<ChainRow> row;
    Moment since{};
    std::map<uint32_t, uint32_t> epochs;  // that each OST has reported
  };
  std::optional<ChainRow> decide(const Candidate& candidate, Moment now) const;
  ChainRow adoptedGroup(const Candidate& candidate) const;

  Moment patience_, deadline_;
  bool isActive_ = false;
  std::map<ChainId, Candidate> waiting_;
  std::set<uint32_t> reported_;  // OSTs
};

}  // namespace trainfs::mds::chains
