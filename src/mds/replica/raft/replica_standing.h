// How far a replica and its peers can be relied on: whether it may vote, has lost or forked its
// log, and which of them are fit to lead. Belongs to Replica. docs/design/damaged-replicas.md.
#pragma once

#include <chrono>
#include <optional>
#include <set>
#include <string>

#include "mds/replica/log/replica_storage.h"
#include "mds/replica/raft/consensus.h"
#include "mds/replica/raft/vote_gate.h"
#include "protocol/replica_condition.h"

namespace trainfs::mds {

class ReplicaStanding {
 public:
  using Instant = VoteGate::Instant;
  struct Options {
    ReplicaId self = 0;
    uint32_t seed = 0;
    std::chrono::milliseconds startWait{0};
  };
  ReplicaStanding(ReplicaStorage& storage, Consensus& consensus, Instant now,
                  const Options& options);

  Standing forPeer(Instant now, ReplicaId peer) const;
  // For every message. `standing` is missing if the peer runs an older program.
  void notePeer(Instant now, ReplicaId peer, const std::optional<Standing>& standing);
  bool isFitToLead(ReplicaId peer) const { return fitToLead_.contains(peer); }

  bool hasFreeVote(Instant now) const { return gate_.isOpen(now); }
  // False: the message is about a vote that this replica must neither give nor take.
  bool admits(Instant now, ReplicaId peer, const std::string& head);
  // For a message of the current leader. False: this replica has lost entries, and needs a copy.
  bool noteLeader(ReplicaId leader, const std::optional<Standing>& standing,
                  const std::string& head);
  void freeVoteIfCaughtUp(Instant now, uint64_t appliedIndex, bool isElected);

  void noteFork(const Member& leader);
  bool isForked() const { return isForked_; }
  // Without the sizes. `hasDiverged`: the scrub has found no majority.
  ReplicaCondition condition(bool hasDiverged) const;

 private:
  LogPosition positionAt(uint64_t index) const { return {index, consensus_.termOf(index)}; }
  bool hasLost(const LogPosition& acknowledged) const;

  ReplicaStorage& storage_;
  Consensus& consensus_;
  const StoreDamage& damage_;
  const ReplicaId self_;
  VoteGate gate_;
  TermSkip termSkip_;
  bool isForked_;
  std::set<ReplicaId> fitToLead_;
};

}  // namespace trainfs::mds
