// What one replica of an MDT gives to another: its ear, and its store.
#pragma once

#include <memory>

#include "mds.capnp.h"
#include "mds/replica/net/one_way.h"
#include "mds/server/rpc/endpoint.h"
#include "replica.capnp.h"

namespace trainfs::mds {

// For letters of `from`, until the next one for that replica is made. Sets `oneWay`, which
// belongs to the same connection.
rpc::Replica::Client makeReplicaRpc(std::shared_ptr<Endpoint> endpoint, const Member& from,
                                    OneWayHandler& oneWay);

// The calls of a recovery checkpoint, which copies the store as a replica does. Only on the leader.
using DumpStoreCall = capnp::CallContext<rpc::Mds::DumpStoreParams, rpc::Mds::DumpStoreResults>;
using ReleaseReplacedCall =
    capnp::CallContext<rpc::Mds::ReleaseReplacedParams, rpc::Mds::ReleaseReplacedResults>;
kj::Promise<void> serveDumpStore(std::shared_ptr<Endpoint> endpoint, DumpStoreCall call);
kj::Promise<void> serveReleaseReplaced(std::shared_ptr<Core> core, ReleaseReplacedCall call);

}  // namespace trainfs::mds
