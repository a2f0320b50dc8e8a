// Decides whether the other OSTs can take the data of those that are to be drained. It checks each
// pool, each set of nodes that the copies of a chain may move to, and the total. These conditions
// are necessary, but not sufficient if pools overlap. Runs on the MDS event loop.
#pragma once

#include <cstdint>
#include <optional>
#include <set>

#include "mds/cluster/map/cluster_map.h"
#include "mds/state/settings/cluster_config.h"
#include "protocol/drain_census.h"

namespace trainfs::mds {

// ENOSPC: the data does not fit. Without a census all used space counts as data of every pool and
// chain of the OSTs; ERANGE then means that only a census can tell. From kLevelOwnedSnapshots on
// that is always so, because objects that share disk blocks take their full size when they move.
Refusal checkDrainFits(const OstTable& table, const std::set<uint32_t>& leaving,
                       const std::optional<DrainCensus>& census);

}  // namespace trainfs::mds
