// What tfs rebalance prints. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "protocol/manager_status.h"
#include "striping/fill_groups.h"

namespace trainfs::tfs {

// Each OST's fill, and the least that a rebalance would move.
std::string formatFillGroups(const std::string& fsname,
                             const std::vector<striping::FillGroup>& groups,
                             uint32_t thresholdPercent, bool json);

// The managers, and the running or the last job.
std::string formatRebalanceStatus(const std::string& fsname, const ManagerStatus& status,
                                  bool json);

// One line each, without its end.
std::string formatRebalanceProgress(const RebalanceJob& job);
std::string formatRebalanceMoves(const RebalanceJob& job);

}  // namespace trainfs::tfs
