// Asks a few storage nodes for their time while the leader does not accept its own wall clock.
// Runs on the MDS event loop.
#pragma once

#include <kj/timer.h>

#include "mds/base/leader_clock.h"
#include "mds/base/options.h"
#include "mds/cluster/cluster_map.h"

namespace trainfs::mds {

// Runs as long as the leader does. The arguments outlive it.
kj::Promise<void> runClockVotes(LeaderClock& clock, OstTable& osts, kj::Timer& timer,
                                const ServerOptions& options);

}  // namespace trainfs::mds
