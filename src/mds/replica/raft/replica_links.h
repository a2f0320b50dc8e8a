// The connections by which one replica of an MDT reaches the others. Letters that cannot be sent
// soon are dropped, the oldest first: consensus says again what matters. Belongs to the MDS event
// loop.
#pragma once

#include <kj/async-io.h>

#include <map>
#include <memory>

#include "mds/replica/raft/replica.h"
#include "mds/replica/raft/replica_connection.h"

namespace trainfs::mds {

class ReplicaLinks final : public ReplicaPeers, private kj::TaskSet::ErrorHandler {
 public:
  ReplicaLinks(const Network& network, ReplicaIdentity identity);
  ~ReplicaLinks() noexcept(false) override;

  void send(const Member& to, ReplicaLetter letter) override;
  // Whether the last connection to each of the other replicas has failed.
  bool allAreDown() const;

 private:
  class Link;
  void taskFailed(kj::Exception&& exception) override;

  const Network& network_;
  const ReplicaIdentity identity_;
  std::map<ReplicaId, std::unique_ptr<Link>> links_;
  kj::TaskSet tasks_;
};

}  // namespace trainfs::mds
