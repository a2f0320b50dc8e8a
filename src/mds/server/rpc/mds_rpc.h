// The bootstrap interface of an MDS, one object per connection, and the leases of OSTs.
#pragma once

#include <memory>
#include <string>

#include "mds.capnp.h"
#include "mds/replica/net/one_way.h"
#include "mds/server/admission/peer.h"
#include "mds/server/admission/session_tie.h"
#include "mds/server/rpc/endpoint.h"

namespace trainfs::mds {

// `served` becomes true when the peer gets a session or a lease, which only the leader gives.
rpc::Mds::Client makeMdsRpc(
    std::shared_ptr<Endpoint> endpoint, Peer peer, std::shared_ptr<bool> served,
    std::shared_ptr<SessionTie> tie = std::make_shared<SessionTie>(),
    std::shared_ptr<OneWayHandler> oneWay = std::make_shared<OneWayHandler>());

}  // namespace trainfs::mds
