// The stored form of the manager's jobs: ClusterConfig::managerJobs. Pure.
// Format: docs/design/manager.md.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "protocol/manager_status.h"

namespace trainfs::mds {

std::string encodeJobRecord(RebalanceJob job);
// Empty bytes are a job with ID 0. Returns nothing if the record is corrupt or has another version.
std::optional<RebalanceJob> decodeJobRecord(std::string_view bytes);

}  // namespace trainfs::mds
