// What the leader of another MDT may ask of this one (mdt_peer.capnp): decodes, asks Participant,
// encodes.
#pragma once

#include "mds/cluster/services/mdt_table.h"
#include "mds/coordination/multi_mdt/participant.h"
#include "mds/server/service/leadership.h"
#include "mdt_peer.capnp.h"

namespace trainfs::mds {

rpc::MdtPeer::Client makePeerRpc(LeadershipPtr leader, MdtTable& mdts, Participant& participant);

}  // namespace trainfs::mds
