// The names and states of the targets in the status of a file system. Pure.
#pragma once

#include <algorithm>
#include <nlohmann/json_fwd.hpp>
#include <string>
#include <vector>

#include "admin/cluster/cluster.h"

namespace trainfs::tfs {

// "trainfs-OST0003", as Lustre.
std::string targetLabel(const std::string& fsname, const char* kind, uint32_t index);

// True if the OST has been declared lost, and has not been replaced.
inline bool isLost(const ClusterStatus& status, const TargetStatus& ost) {
  return status.config.isLost(ost.index, ost.uuid);
}

inline bool isInMaintenance(const ClusterStatus& status, uint32_t ost) {
  return std::ranges::binary_search(status.config.maintenance, ost);
}

// The data ports of the OSTs that are not lost. The node of a lost OST may never respond.
std::vector<DataPort> portsInUse(const ClusterStatus& status);

nlohmann::json targetJson(const ClusterStatus& status, const char* kind,
                          const TargetStatus& target);

}  // namespace trainfs::tfs
