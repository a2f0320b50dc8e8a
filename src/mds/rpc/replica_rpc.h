// What one replica of an MDT gives to another: its ear, and its store.
#pragma once

#include <memory>

#include "mds/rpc/endpoint.h"
#include "replica.capnp.h"

namespace trainfs::mds {

// For letters of `from`, until the next one for that replica is made.
rpc::Replica::Client makeReplicaRpc(std::shared_ptr<Endpoint> endpoint, const Member& from);

}  // namespace trainfs::mds
