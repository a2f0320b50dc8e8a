// The reply to `status`: targets, sessions and refusals, for tools. Runs on the MDS event loop.
#pragma once

#include "mds.capnp.h"
#include "mds/server/admission/peer.h"
#include "mds/server/service/core.h"

namespace trainfs::mds {

void encodeClusterStatus(Core& core, const Peer& peer, rpc::ClusterStatus::Builder out);

}  // namespace trainfs::mds
