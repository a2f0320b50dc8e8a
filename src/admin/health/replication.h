// What `tfs health` says about replicated data: a summary of all chains, and findings. Pure.
#pragma once

#include <cstddef>
#include <nlohmann/json_fwd.hpp>
#include <vector>

#include "admin/cluster/chains.h"
#include "admin/health/diagnosis.h"
#include "admin/health/parity_health.h"
#include "admin/health/rebuilds.h"

namespace trainfs::tfs {

struct ReplicationSummary {
  StateTallies chains;   // without the parity groups
  size_t needForce = 0;  // of the unavailable chains
  ParitySummary parity;
  RebuildProgress progress;  // of both

  const ChainTally& of(ChainHealth health) const { return chains.of(health); }
  size_t pending() const { return chains.pending() + parity.groups.pending(); }
};

ReplicationSummary summarizeReplication(const ClusterStatus& status);

// At most one finding of each kind, however many chains there are. Includes diagnoseParity().
std::vector<HealthFinding> diagnoseReplication(const Mount& mount, const ClusterStatus& status);

nlohmann::json replicationJson(const ClusterStatus& status);

}  // namespace trainfs::tfs
