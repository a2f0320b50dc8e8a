// What the leader of another MDT may ask of this one (mdt_peer.capnp): decodes, asks Participant,
// encodes.
#pragma once

#include "mds/cluster/mdt_table.h"
#include "mds/multi_mdt/participant.h"
#include "mds/service/leadership.h"
#include "mdt_peer.capnp.h"

namespace trainfs::mds {

rpc::MdtPeer::Client makePeerRpc(LeadershipPtr leader, MdtTable& mdts, Participant& participant);

}  // namespace trainfs::mds
