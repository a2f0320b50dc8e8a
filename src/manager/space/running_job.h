// The rebalance job that this manager works on: its progress, and its view of the cluster. Belongs
// to the policy's thread.
#pragma once

#include <exception>
#include <functional>
#include <string>
#include <vector>

#include "manager/core/policy.h"
#include "striping/fill_groups.h"

namespace trainfs::manager {

// Thrown when the job has been cancelled.
struct JobEnded : std::exception {};

std::vector<striping::FillGroup> fillGroupsOf(const ClusterState& state);
ManagerStatus fetchManagerStatus(PolicyContext& context);

class RunningJob {
 public:
  RunningJob(PolicyContext& context, RebalanceJob job);

  PolicyContext& context() { return context_; }
  RebalanceJob& progress() { return job_; }
  double threshold() const { return job_.thresholdPercent / 100.0; }
  bool covers(const striping::FillGroup& group) const {
    return job_.pool.empty() || job_.pool == group.pool;
  }

  // Reports the progress. Throws if the job has ended or the manager is stopping.
  void check();
  // Runs the callbacks of moves until the condition holds.
  void await(const std::function<bool()>& condition);
  // Like await(), for a time.
  void pause(Milliseconds time);
  // Waits until the OSTs' space reports show all moves so far. No file move may be pending.
  ClusterState measure();
  void end(RebalanceJob::State state, std::string message);

 private:
  ClusterState nextSpaceReports();

  PolicyContext& context_;
  RebalanceJob job_;
  uint64_t configVersion_ = 0;
};

}  // namespace trainfs::manager
