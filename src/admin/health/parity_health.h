// What `tfs health` says about erasure-coded data: a summary of all parity groups, and findings.
// Pure.
#pragma once

#include <cstddef>
#include <optional>
#include <vector>

#include "admin/health/diagnosis.h"
#include "admin/health/rebuilds.h"

namespace trainfs::tfs {

struct ParitySummary {
  StateTallies groups;
  ChainTally withMargin, withoutMargin;  // the readable groups that lack a fragment
  size_t syncing = 0;                    // groups with a member that is being rebuilt
  size_t servingRemains = 0;             // see servesRemains()
  std::optional<int> leastMargin;        // of the groups that are not lost
};
ParitySummary summarizeParity(const ClusterStatus& status);

// At most one finding of each kind, however many groups there are.
std::vector<HealthFinding> diagnoseParity(const Mount& mount, const ClusterStatus& status);

}  // namespace trainfs::tfs
