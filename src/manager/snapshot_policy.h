// Runs `tfs snapshot run --due` for each snapshot schedule that is due. Each has a process of its
// own, so that one that fails or hangs does not delay the others.
#pragma once

#include <memory>

#include "manager/core/policy.h"
#include "manager/tfs_runs.h"

namespace trainfs::manager {

// `runs` outlives the policy, so that a long snapshot survives a brief loss of the lease.
std::unique_ptr<Policy> makeSnapshotPolicy(const ServerDirectory& directory, TfsRuns& runs);

}  // namespace trainfs::manager
