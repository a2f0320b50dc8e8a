// Chooses the OSTs of a chain: for a new chain one after the other, and for a member move one in
// place of another. Greedy, deterministic and pure.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <span>

#include "mds/cluster/chains/table.h"

namespace trainfs::mds::chains {

// An OST as a place for replicas.
struct Site {
  uint32_t ost = 0;
  uint32_t node = 0, rack = 0;  // equal numbers stand for equal names
  uint64_t totalBytes = 0, availableBytes = 0;
  uint32_t chains = 0;    // of which it is a member
  uint32_t incoming = 0;  // of these, the chains that it has yet to copy

  uint64_t spareBytes() const {
    const uint64_t margin = 2 * replicaReserveBytes(totalBytes);
    return availableBytes > margin ? availableBytes - margin : 0;
  }
};
using Sites = std::span<const Site* const>;

struct PlacementRules {
  bool twoRacks = false;    // three copies need only two racks
  bool shareNodes = false;  // members may be on one node if there is no other choice
  uint32_t perRackMax = 0;  // only for a parity group, in place of the rule for copies
};

// 0 if the members are as far apart as the rules ask. A shared node counts more than shared racks.
uint32_t flawsOf(Sites members, PlacementRules rules);

// Returns nothing if the OST must not be chosen, and otherwise its drawback: 0 for none.
using SiteJudge = std::function<std::optional<uint32_t>(const Site&)>;

// The candidate that best joins `members`, which is not empty; null if none may. The order of
// preference is: fewest flaws, smallest drawback, and then few chains per capacity and few chains
// in common with `members`.
const Site* chooseMember(const ChainTable& table, Sites members, Sites candidates,
                         PlacementRules rules, const SiteJudge& judge);

}  // namespace trainfs::mds::chains
