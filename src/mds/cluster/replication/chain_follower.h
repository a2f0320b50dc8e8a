// Keeps the chains in the map of an MDT other than 0 current, and passes its wishes for chains on
// to MDT0. The rows live in memory only. Runs on the MDS event loop.
#pragma once

#include <kj/async.h>

#include "mds.capnp.h"
#include "mds/cluster/map/cluster_map.h"

namespace trainfs::mds {

// Rejects when the connection is lost, and never resolves.
kj::Promise<void> followChains(OstTable& osts, rpc::Mds::Client mdt0);

}  // namespace trainfs::mds
