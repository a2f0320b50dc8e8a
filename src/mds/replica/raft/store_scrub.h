// Reads the whole store in small steps, and compares each step between the replicas at the same log
// position. A replica that differs from the majority is damaged. Part of Replica, on its event
// loop. docs/design/damaged-replicas.md.
#pragma once

#include <kj/async.h>
#include <kj/timer.h>

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "mds/base/condition.h"
#include "mds/replica/log/log.h"
#include "mds/replica/log/replica_storage.h"
#include "mds/replica/raft/consensus.h"

namespace trainfs::mds {

// The leader's request for a digest, or its verdict on one.
struct ScrubStep {
  uint64_t number = 0;  // grows within a term
  uint64_t index = 0;   // the digest is of the store after this entry
  std::string from = {};
  bool readsRecords = false;
  uint64_t outvoted = 0;  // not 0: no request; the receiver's digest of that step was wrong
};

// A digest of 0 is unknown.
struct ScrubDigest {
  uint64_t number = 0;
  uint64_t records = 0;  // of about a megabyte from the step's key on
  uint64_t changes = 0;  // of all that was applied since the step before
};

struct ScrubPace {
  kj::Duration start = 1 * kj::MINUTES;  // until the first pass
  kj::Duration step = 1 * kj::SECONDS;
  kj::Duration rest = 1 * kj::HOURS;  // between passes
};

class StoreScrub {
 public:
  struct Hooks {
    std::function<bool()> serves;
    // The last entry that the storage has applied, and that it was asked to apply.
    std::function<uint64_t()> applied, asked;
    std::function<void(const Member&, ScrubStep)> sendStep;
    std::function<void(const Member&, ScrubDigest)> sendDigest;
  };
  StoreScrub(ReplicaStorage& storage, const Consensus& consensus, kj::Timer& timer, ReplicaId self,
             Hooks hooks);

  kj::Promise<void> run(ScrubPace pace);  // never resolves
  // A whole pass without pauses. Rejects with DISCONNECTED unless this replica serves.
  kj::Promise<ReplicaComparison> compareAll();
  // The last pass found a difference, and no majority.
  bool isUndecided() const { return isUndecided_; }

  // No later entry may be applied until noteApplied() has seen this one.
  uint64_t applyLimit() const { return isDue_ ? step_.index : UINT64_MAX; }
  void noteApplied();

  // A message has come from a program that can take part.
  void notePeer(ReplicaId peer) { heardAt_.insert_or_assign(peer, timer_.now()); }
  void noteOlderPeer(ReplicaId peer) { heardAt_.erase(peer); }
  // Only those of the present term, from its leader or to it.
  void receive(ScrubStep step);
  void receive(ReplicaId from, const ScrubDigest& digest);

 private:
  struct Verdict {
    std::optional<std::string> next;  // the key of the next step; nothing: the pass is complete
    std::vector<std::string> problems;
    std::vector<ReplicaId> missed = {};  // followers that are in contact, but were not compared
    bool isConfirmed = true, changesDiffer = false;
  };

  void begin(ScrubStep step);
  kj::Promise<void> readRecords(ScrubDigest digest);
  void finish(const ScrubDigest& digest);
  // Without a key it compares only the changes.
  kj::Promise<Verdict> lead(std::optional<std::string> from);
  bool isInContact(ReplicaId follower) const;
  bool isAwaited(ReplicaId follower) const;
  bool awaitsAgain(const Verdict& verdict, std::set<ReplicaId>& repeated);
  void judgeRecords(Verdict& verdict);

  ReplicaStorage& storage_;
  const Consensus& consensus_;
  kj::Timer& timer_;
  const ReplicaId self_;
  const Hooks hooks_;

  // Of every replica.
  uint64_t term_ = 0;
  ScrubStep step_;
  bool isDue_ = false, isReading_ = false;
  ScrubDigest own_;
  ScrubDigest total_;                  // Store::changesDigest() at the step of that number
  std::optional<std::string> cursor_;  // of the pass in progress, which a new leader continues
  std::optional<kj::TimePoint> passEndedAt_;

  // Of the leader.
  bool isLeadingStep_ = false, isUndecided_ = false, isPassUndecided_ = false;
  std::map<ReplicaId, ScrubDigest> digests_;  // of step_
  std::map<ReplicaId, kj::TimePoint> heardAt_;
  std::set<ReplicaId> late_;  // no step waits for these until they reply again
  Condition progress_;
  kj::Promise<void> reading_ = nullptr;
};

}  // namespace trainfs::mds
