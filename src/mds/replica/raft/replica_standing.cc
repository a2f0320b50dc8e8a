#include "mds/replica/raft/replica_standing.h"

#include <utility>

#include "trainfs/base/logging.h"

namespace trainfs::mds {

ReplicaStanding::ReplicaStanding(ReplicaStorage& storage, Consensus& consensus, Instant now,
                                 const Options& options)
    : storage_(storage),
      consensus_(consensus),
      damage_(storage.store().damage()),
      self_(options.self),
      gate_(now + options.startWait, storage.hasMark(ReplicaMark::kIncomplete)),
      termSkip_(gate_.justStarted(now), options.seed),
      isForked_(storage.hasMark(ReplicaMark::kForked)) {}

Standing ReplicaStanding::forPeer(Instant now, ReplicaId peer) const {
  return {.last = positionAt(consensus_.lastIndex()),
          .match = positionAt(consensus_.matchIndex(peer)),
          .justStarted = gate_.justStarted(now),
          .isFitToLead =
              storage_.room() == Room::kPlenty && !damage_.stopsReplica() && !gate_.isIncomplete()};
}

void ReplicaStanding::notePeer(Instant now, ReplicaId peer,
                               const std::optional<Standing>& standing) {
  const bool justStarted = standing && standing->justStarted;
  if (!justStarted) gate_.noteRunningPeer();
  if (consensus_.isLeader() || consensus_.leader())
    termSkip_.noteLeader();
  else
    termSkip_.notePeer(peer, justStarted);
  consensus_.skipTerms(termSkip_.count(consensus_.voters()));
  if (standing && standing->isFitToLead)
    fitToLead_.insert(peer);
  else
    fitToLead_.erase(peer);
  if (standing) gate_.noteLog(now, peer, standing->last);
}

// A candidate counts its own vote, so it must not take the others' either.
bool ReplicaStanding::admits(Instant now, ReplicaId peer, const std::string& head) {
  const auto ballot = gate_.isOpen(now) ? std::nullopt : ballotOf(head);
  if (!ballot) return true;
  if (ballot->candidate) gate_.noteLog(now, peer, *ballot->candidate);
  auto others = consensus_.voterIds();
  std::erase(others, self_);
  return gate_.admits(now, ballot->candidate.value_or(positionAt(consensus_.lastIndex())), others);
}

bool ReplicaStanding::hasLost(const LogPosition& acknowledged) const {
  const uint64_t own = consensus_.termOf(acknowledged.index);
  return acknowledged.index > consensus_.lastIndex() ||
         (own != 0 && acknowledged.term != 0 && own != acknowledged.term);
}

bool ReplicaStanding::noteLeader(ReplicaId leader, const std::optional<Standing>& standing,
                                 const std::string& head) {
  const uint64_t term = consensus_.vote().term;
  if (standing && hasLost(standing->match)) {
    spdlog::error("this replica has lost log entries that it acknowledged; was its disk restored?");
    storage_.setMark(ReplicaMark::kIncomplete, true);
    storage_.saveVote({term, leader});
    return false;
  }
  gate_.noteLeader(term, standing ? standing->last.index : leaderIndexOf(head));
  return true;
}

void ReplicaStanding::freeVoteIfCaughtUp(Instant now, uint64_t appliedIndex, bool isElected) {
  if (gate_.isOpen(now)) return;
  if (!isElected && !gate_.hasCaughtUp(positionAt(appliedIndex))) return;
  if (gate_.isIncomplete()) storage_.setMark(ReplicaMark::kIncomplete, false);
  gate_ = VoteGate({}, false);
}

void ReplicaStanding::noteFork(const Member& leader) {
  spdlog::error(
      "the leader at {} lacks committed log entries that this replica has; this replica "
      "keeps them, and no longer votes or serves; see 'tfs health'",
      leader.address);
  storage_.setMark(ReplicaMark::kForked, true);
  isForked_ = true;
}

ReplicaCondition ReplicaStanding::condition(bool hasDiverged) const {
  auto with = [&](ReplicaFault fault, std::string detail) {
    return ReplicaCondition{fault, std::move(detail), storage_.room() != Room::kPlenty};
  };
  if (isForked_)
    return with(ReplicaFault::kForked, "it has committed changes that the leader lacks");
  if (damage_.isFound())
    return with(ReplicaFault::kDamaged, "its store is corrupt: " + damage_.reason());
  if (gate_.isIncomplete())
    return with(ReplicaFault::kIncomplete, "it may have lost log entries that it acknowledged");
  if (hasDiverged)
    return with(ReplicaFault::kDiverged, "the replicas' records differ, and no majority agrees");
  return with(ReplicaFault::kNone, "");
}

}  // namespace trainfs::mds
