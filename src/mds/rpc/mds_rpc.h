// The bootstrap interface of an MDS, one object per connection, and the leases of OSTs.
#pragma once

#include <memory>
#include <string>

#include "mds.capnp.h"
#include "mds/rpc/endpoint.h"

namespace trainfs::mds {

// Where a connection came from.
struct Peer {
  std::string host;  // numeric address
  uint16_t port = 0;
  // As NFS has it: only root can use such a port on a node whose root is trusted.
  bool isRoot() const { return port < 1024; }
};
// `served` becomes true when the peer gets a session or a lease, which only the leader gives.
rpc::Mds::Client makeMdsRpc(std::shared_ptr<Endpoint> endpoint, Peer peer,
                            std::shared_ptr<bool> served);

}  // namespace trainfs::mds
