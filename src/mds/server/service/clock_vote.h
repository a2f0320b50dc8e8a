// Asks a few storage nodes for their time while the leader does not accept its own wall clock.
// Runs on the MDS event loop.
#pragma once

#include <kj/timer.h>

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "mds/base/leader_clock.h"
#include "mds/base/options.h"
#include "mds/cluster/map/cluster_map.h"

namespace trainfs::mds {

// One active OST for each of a few nodes. The leader's own node would vote twice, so it is left out
// unless it is the only storage node.
std::vector<uint32_t> chooseClockVoters(const std::map<uint32_t, Ost>& osts,
                                        const std::string& ownNode);

// Runs as long as the leader does. The arguments outlive it.
kj::Promise<void> runClockVotes(LeaderClock& clock, OstTable& osts, kj::Timer& timer,
                                const ServerOptions& options);

}  // namespace trainfs::mds
