// What the leader of another MDT may ask of this one (mdt_peer.capnp): decodes, asks Participant,
// encodes.
#pragma once

#include <memory>

#include "mds/service/core.h"
#include "mdt_peer.capnp.h"

namespace trainfs::mds {

rpc::MdtPeer::Client makePeerRpc(std::shared_ptr<Core> core);

}  // namespace trainfs::mds
