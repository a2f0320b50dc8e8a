// Who the replicas of this MDT are: changed on the one that leads, one change at a time, each an
// entry of the log. What is interrupted can be asked for again. Belongs to the MDS event loop.
#pragma once

#include <kj/async-io.h>

#include <functional>
#include <string>

#include "mds/replica/raft/replica.h"
#include "mds/replica/raft/replica_connection.h"

namespace trainfs::mds {

class Membership final : private kj::TaskSet::ErrorHandler {
 public:
  Membership(const Network& network, Replica& replica, ReplicaIdentity identity);

  struct Answer {
    int error = 0;  // errno; see mds.capnp
    std::string message;
  };
  // Gives an empty replica a copy and then a vote: that takes as long as the copy does.
  // `refusal` says why a program with that highest level may not join, or returns nothing.
  using LevelRefusal = std::function<std::string(FeatureLevel highest)>;
  kj::Promise<Answer> add(std::string address, LevelRefusal refusal);
  kj::Promise<Answer> remove(ReplicaId replica);
  // Resolves when this one does not lead any more, or still does after some seconds.
  kj::Promise<Answer> handOver(ReplicaId to);
  // By which address a replica is reached now. If this one leads, the others learn it.
  void noteAddress(const Member& replica) { tasks_->add(correctAddress(replica)); }

  void stop() { tasks_ = nullptr; }

 private:
  struct Candidate {
    Member member;
    std::string wrong;  // why it cannot be one
    FeatureLevel highestLevel = 0;
  };
  kj::Promise<Candidate> meet(std::string address);
  kj::Promise<bool> isFilled(Member member);
  kj::Promise<void> fill(Member member);
  kj::Promise<void> setRole(Member member, Member::Role role);
  kj::Promise<void> correctAddress(Member replica);
  void taskFailed(kj::Exception&& exception) override;

  const Network& network_;
  Replica& replica_;
  const ReplicaIdentity identity_;
  bool changing_ = false;
  kj::Own<kj::TaskSet> tasks_;
};

}  // namespace trainfs::mds
