// The findings of `tfs health` about backups. Pure.
#pragma once

#include <vector>

#include "admin/health/diagnosis.h"
#include "trainfs/protocol/cluster_config.h"

namespace trainfs::tfs {

std::vector<HealthFinding> diagnoseBackups(const ClusterConfig& config, uint64_t nowSeconds);

}  // namespace trainfs::tfs
