// ChainKeeper (oss.capnp): how the other MDTs get the chain table from MDT0.
#pragma once

#include "mds/cluster/map/cluster_map.h"
#include "mds/server/service/leadership.h"
#include "oss.capnp.h"

namespace trainfs::mds {

rpc::ChainKeeper::Client makeChainKeeper(LeadershipPtr leader, OstTable& osts);

}  // namespace trainfs::mds
