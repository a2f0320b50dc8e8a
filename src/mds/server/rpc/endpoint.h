// What all connections of an MDS share: a replica of an MDT, and, while it leads, the core that
// answers clients. The RPC objects own it together, so that a capability that outlives the server
// finds it stopped, not gone. Belongs to the MDS event loop.
#pragma once

#include <map>
#include <memory>
#include <string>
#include <vector>

#include "mds/maintenance/fsck/running_check.h"
#include "mds/readers/readers.h"
#include "mds/replica/raft/membership.h"
#include "mds/replica/raft/replica.h"
#include "mds/server/admission/auth_status.h"
#include "mds/server/admission/connection_limit.h"
#include "mds/server/keys/refused_keys.h"
#include "mds/server/service/core.h"

namespace trainfs::mds {

struct Endpoint {
  // The statistics must stay until the end, the others until stop().
  Endpoint(const Network& network, Store& store, Replica& replica, const Member& self,
           Statistics& statistics, ServerOptions options);

  // After this nothing touches store or replica.
  void stop();
  // Throws kj::Exception of type DISCONNECTED: stopped.
  void requireRunning() const;
  // Throws kj::Exception of type DISCONNECTED: this replica does not lead, or is stopped.
  const std::shared_ptr<Core>& leading() const;
  // What leading() throws when there is no core.
  kj::Exception refusal() const;
  // In which this replica leads; 0: it does not.
  uint64_t leadingTerm() const;
  ReplicaCondition condition() const;
  // What to tell who means the file system `given`; empty: it is this one.
  std::string wrongFsname(std::string_view given) const;
  // Addresses of all replicas, the leader's first. None where there is one: who asks has reached
  // it, maybe by another name than it has for itself.
  std::vector<std::string> servers() const;
  // The same, also where there is only one.
  std::vector<std::string> replicas() const;

  const std::string fsname;
  const uint16_t mdtIndex;
  const ReplicaIdentity identity;
  const ServerOptions options;
  Statistics& statistics;
  Store& store;
  Readers readers;
  Replica& replica;
  Membership membership;
  ConnectionLimit connections;
  bool stopped = false;
  std::shared_ptr<Core> core;  // null: it does not lead
  Condition deposed;           // it does not any more
  // Of other replicas: where they are, and the number of the connection that counts, the last one.
  struct Caller {
    Member replica;
    uint64_t connection = 0;
  };
  std::map<ReplicaId, Caller> callers;
  ServerPeer::All serverPeers;
  RefusedKeys refusedKeys;
  // Snapshots that are being copied, by number. Null: the copy has reached its end.
  std::map<uint64_t, std::shared_ptr<LongSnapshot>> copied;
  uint64_t copies = 0;  // begun
  std::unique_ptr<RunningCheck> check;
};

}  // namespace trainfs::mds
