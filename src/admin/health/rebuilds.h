// What the health checks of replicated chains and of parity groups have in common. Pure.
#pragma once

#include <array>
#include <cstdint>
#include <nlohmann/json_fwd.hpp>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "admin/cluster/chains.h"

namespace trainfs::tfs {

// Some rows of the chain table.
struct ChainTally {
  size_t count = 0;
  std::set<uint32_t> absentOsts;  // members that neither serve nor catch up

  void add(const ClusterStatus& status, const ChainRow& row);
};

// Either the replicated chains or the parity groups, by state.
struct StateTallies {
  std::array<ChainTally, kChainHealthCount> states;
  size_t total = 0;

  const ChainTally& of(ChainHealth health) const { return states.at(static_cast<size_t>(health)); }
  // Those for which `tfs health --wait` waits. A lost one never recovers by itself.
  size_t pending() const {
    return total - of(ChainHealth::kHealthy).count - of(ChainHealth::kLost).count;
  }
  ChainHealth add(const ClusterStatus& status, const ChainRow& row);
  nlohmann::json json() const;
};

struct RebuildProgress {
  uint64_t objectsDone = 0, objectsTotal = 0, objectsStuck = 0, bytesSent = 0;
  std::optional<uint64_t> secondsLeft;  // an estimate

  // "120 of 800 objects (15%), 1.2 GiB sent, about 3m20s left"
  std::string describe() const;
};
RebuildProgress addUpResyncs(const std::vector<ResyncStatus>& resyncs);
// Only those of parity groups, or only the others.
RebuildProgress progressOf(const ClusterStatus& status, bool ofGroups);

// "OST 3" or "OSTs 0, 3 and 20 more".
std::string ostList(const std::set<uint32_t>& osts);

// The remedy for rows that lack members. `source` is quoted for the shell.
std::string rebuildPlan(const ClusterStatus& status, const ChainTally& rows,
                        const std::string& source);
// How to wait for a running rebuild, and to speed it up.
std::string rebuildAdvice(const ClusterStatus& status, const std::string& source);

}  // namespace trainfs::tfs
