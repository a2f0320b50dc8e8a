// The findings of `tfs health` about keys on which the file system depends.
#pragma once

#include <vector>

#include "admin/cluster/cluster.h"
#include "admin/health/diagnosis.h"

namespace trainfs::tfs {

// Notices for server and admin keys that expire soon or have expired. Only an admin key can list
// keys, so there are none for other callers.
std::vector<HealthFinding> diagnoseKeys(const Mount& mount, const ClusterStatus& status);

}  // namespace trainfs::tfs
