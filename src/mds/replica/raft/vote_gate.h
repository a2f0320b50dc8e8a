// Restricts the vote of a replica that may have lost log entries. Raft relies on each voter to
// refuse a candidate that lacks what the voter has acknowledged. Such a replica relies on the logs
// of all other voters instead. Pure. docs/design/damaged-replicas.md.
#pragma once

#include <chrono>
#include <map>
#include <set>
#include <tuple>
#include <vector>

#include "mds/state/model/log_entry.h"

namespace trainfs::mds {

// What each message tells about its sender.
struct Standing {
  LogPosition last;   // of its log
  LogPosition match;  // from a leader: the last entry that the receiver has acknowledged
  bool justStarted = false;
  bool isFitToLead = false;
};

class VoteGate {
 public:
  using Instant = std::chrono::milliseconds;

  // A replica cannot tell whether its whole disk is an old image. So it counts as just started
  // until `waitsUntil`, even if it knows of no loss.
  VoteGate(Instant waitsUntil, bool isIncomplete)
      : waitsUntil_(waitsUntil), isIncomplete_(isIncomplete) {}

  bool isIncomplete() const { return isIncomplete_; }
  bool justStarted(Instant now) const { return now < waitsUntil_; }
  bool isOpen(Instant now) const { return !isIncomplete_ && !justStarted(now); }

  void noteLog(Instant now, ReplicaId peer, LogPosition last) { logs_[peer] = {now, last}; }
  void noteRunningPeer() { hasRunningPeer_ = true; }  // one that has not just started
  void noteLeader(uint64_t term, uint64_t lastIndex) {
    if (term != goal_.term && lastIndex != 0) goal_ = {lastIndex, term};
  }
  // A log that reaches so far has all that a leader had after the loss.
  bool hasCaughtUp(LogPosition last) const {
    return goal_.term != 0 && last.term == goal_.term && last.index >= goal_.index;
  }

  // Whether this replica may support a candidate with that log, which can be itself.
  bool admits(Instant now, LogPosition candidate, const std::vector<ReplicaId>& otherVoters) const {
    if (isOpen(now) || hasCaughtUp(candidate)) return true;
    bool knowsAll = true;
    for (const ReplicaId voter : otherVoters) {
      const auto log = logs_.find(voter);
      if (log == logs_.end() || (!isIncomplete_ && now - log->second.at > kAbsentAfter)) {
        knowsAll = false;
        continue;
      }
      const LogPosition& last = log->second.last;
      if (std::tie(last.term, last.index) > std::tie(candidate.term, candidate.index)) return false;
    }
    return knowsAll || (!isIncomplete_ && hasRunningPeer_);
  }

 private:
  struct HeardLog {
    Instant at{};
    LogPosition last;
  };
  // A replica without a leader asks for votes more often than this.
  static constexpr Instant kAbsentAfter = std::chrono::seconds(3);

  Instant waitsUntil_;
  bool isIncomplete_, hasRunningPeer_ = false;
  std::map<ReplicaId, HeardLog> logs_;
  LogPosition goal_;
};

// Replicas from old images would repeat a term that an absent replica has already seen, and their
// entries would pass for its own. So an election after a start skips terms if a voter is absent.
class TermSkip {
 public:
  static constexpr uint64_t kUnit = 1024;

  TermSkip(bool justStarted, uint32_t seed)
      : followsStart_(justStarted), count_(kUnit * (1 + seed % 64)) {}

  void noteLeader() {
    followsStart_ = false;
    present_.clear();
  }
  void notePeer(ReplicaId peer, bool justStarted) {
    followsStart_ |= justStarted;
    present_.insert(peer);
  }
  uint64_t count(size_t voters) const {
    return followsStart_ && present_.size() + 1 < voters ? count_ : 0;
  }

 private:
  bool followsStart_;
  const uint64_t count_;
  std::set<ReplicaId> present_;  // since the last leader
};

}  // namespace trainfs::mds
