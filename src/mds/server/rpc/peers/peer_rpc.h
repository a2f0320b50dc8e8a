// What the leader of another MDT may ask of this one (mdt_peer.capnp): decodes, asks Participant,
// encodes.
#pragma once

#include "mds/cluster/map/cluster_map.h"
#include "mds/cluster/services/mdt_table.h"
#include "mds/coordination/multi_mdt/participant.h"
#include "mds/coordination/multi_mdt/totals_peer.h"
#include "mds/coordination/multi_mdt/trash_peer.h"
#include "mds/coordination/multi_mdt/trash_space_peer.h"
#include "mds/server/service/leadership.h"
#include "mdt_peer.capnp.h"
#include "oss.capnp.h"

namespace trainfs::mds {

rpc::MdtPeer::Client makePeerRpc(LeadershipPtr leader, MdtTable& mdts, Participant& participant,
                                 TotalsPeer& totals, TrashPeer& trash, TrashSpacePeer& trashSpace);
// Of MDT0: how the other MDTs get the chain table (oss.capnp).
rpc::ChainKeeper::Client makeChainKeeper(LeadershipPtr leader, OstTable& osts);

}  // namespace trainfs::mds
