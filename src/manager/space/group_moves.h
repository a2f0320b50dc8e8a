// Carries out the balancer's decisions for one group of OSTs: it offers the chains and the files,
// and starts the moves. Belongs to the policy's thread.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "manager/space/balancer.h"
#include "manager/space/candidates.h"
#include "manager/space/member_moves.h"
#include "manager/space/running_job.h"

namespace trainfs::manager {

class GroupMoves {
 public:
  // `state` comes from RunningJob::measure(), and `group` from that.
  GroupMoves(RunningJob& job, ClusterState state, const striping::FillGroup& group);

  // Returns when no further move helps, and all moves have ended.
  void run();
  // Of the last move that failed; empty if none has.
  const std::string& problem() const { return problem_; }

 private:
  void offerChains();
  void memberMoveEnded(const MovePlan& plan, MemberMoves::Outcome outcome,
                       const std::string& problem);
  // Returns true if another scan may find files that this one has skipped.
  bool offerFiles();
  std::optional<MovePlan> planFile(const Candidate& candidate);
  void moveFile(const ScannedFile& file, const MovePlan& plan);
  // Waits for the pending moves before it says no, because some may fail.
  bool wantsMore();
  void measureIfStale();
  void noteProgress();

  RunningJob& job_;
  ClusterState state_;
  const std::string pool_;
  const std::optional<Tier> tier_;
  Balancer balancer_;
  const uint64_t othersLeftBytes_;  // of the job's other groups
  uint64_t pendingBytes_ = 0;       // by which the pending moves will lower the imbalance
  Clock::time_point measured_ = Clock::now();
  std::optional<std::map<uint32_t, uint64_t>> chainBytes_;
  std::string problem_;
};

}  // namespace trainfs::manager
