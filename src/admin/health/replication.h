// What `tfs health` says about replicated data: a summary of all chains, and findings. Pure.
#pragma once

#include <array>
#include <cstdint>
#include <nlohmann/json_fwd.hpp>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "admin/cluster/chains.h"
#include "admin/health/diagnosis.h"

namespace trainfs::tfs {

struct ChainGroup {
  size_t count = 0;
  std::set<uint32_t> absentOsts;  // members that neither serve nor catch up
};

struct RebuildProgress {
  uint64_t objectsDone = 0, objectsTotal = 0, objectsStuck = 0, bytesSent = 0;
  std::optional<uint64_t> secondsLeft;  // an estimate

  // "120 of 800 objects (15%), 1.2 GiB sent, about 3m20s left"
  std::string describe() const;
};

struct ReplicationSummary {
  std::array<ChainGroup, kChainHealthCount> groups;
  size_t chains = 0;
  size_t needForce = 0;  // of the unavailable chains
  RebuildProgress progress;

  const ChainGroup& of(ChainHealth health) const { return groups[static_cast<size_t>(health)]; }
  // The chains for which `tfs health --wait` waits. A lost chain never recovers by itself.
  size_t pending() const {
    return chains - of(ChainHealth::kHealthy).count - of(ChainHealth::kLost).count;
  }
};

ReplicationSummary summarizeReplication(const ClusterStatus& status);

// At most one finding of each kind, however many chains there are.
std::vector<HealthFinding> diagnoseReplication(const Mount& mount, const ClusterStatus& status);

nlohmann::json replicationJson(const ClusterStatus& status);

}  // namespace trainfs::tfs
