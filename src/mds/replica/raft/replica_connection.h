// A connection to another replica of the same MDT, with what it gives to replicas only.
#pragma once

#include <capnp/rpc-twoparty.h>
#include <kj/async-io.h>

#include <memory>
#include <string>
#include <vector>

#include "mds.capnp.h"
#include "mds/replica/net/network.h"
#include "mds/state/model/log_entry.h"
#include "protocol/identity.h"
#include "trainfs/protocol/feature_level.h"

namespace trainfs::mds {

class IdentityKeeper;

// Who asks.
struct ReplicaIdentity {
  Member self;
  std::string fsname;
  uint16_t mdtIndex = 0;
  std::shared_ptr<IdentityKeeper> keeper;
};

// From a server's reply to hello.
struct ServerGreeting {
  std::string fsname;
  uint16_t mdtIndex = 0;
  FeatureLevel highestLevel = 0, floor = 0;
  uint64_t term = 0, appliedIndex = 0;
  FileSystemId identity;
  bool isElected = false;  // it may not serve yet, and then has no `term`
};

struct ReplicaConnection {
  explicit ReplicaConnection(kj::Own<kj::AsyncIoStream> given);

  // A message that is sent in order with the calls. `words`: about its size.
  kj::Own<capnp::OutgoingRpcMessage> newMessage(size_t words);

  kj::Own<kj::AsyncIoStream> stream;
  capnp::TwoPartyVatNetwork network;
  capnp::RpcSystem<capnp::rpc::twoparty::VatId> system;
  trainfs::rpc::Mds::Client mds;
  trainfs::rpc::Replica::Client replica = nullptr;
  bool takesOneWay = false;
  std::vector<std::string> servers;  // of its MDT, as it says; none if it is the only one
  ServerGreeting greeting;
};

// Only greeted. Rejects when it cannot be reached within some seconds, or is of another version.
// The server logs it if it is not `expected`; the caller must check the greeting itself.
kj::Promise<kj::Own<ReplicaConnection>> connectToServer(const Network& network,
                                                        const std::string& address,
                                                        FileSystemId expected = {});
// Rejects as well when it is not that replica.
kj::Promise<kj::Own<ReplicaConnection>> connectToReplica(const Network& network,
                                                         const ReplicaIdentity& identity,
                                                         const Member& to);
// The replicas of its MDT, as that server knows them.
kj::Promise<Members> askMembers(const Network& network, ReplicaConnection& connection);

}  // namespace trainfs::mds
