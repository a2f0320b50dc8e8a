// What `tfs health` says about backups, from their status parameters. Pure.
#pragma once

#include <cstdint>
#include <nlohmann/json_fwd.hpp>
#include <string>
#include <vector>

#include "admin/health/diagnosis.h"
#include "backup_formats/status.h"

namespace trainfs::tfs {

std::string utcText(uint64_t seconds);

std::vector<HealthFinding> diagnoseBackups(const ClusterConfig& config, uint64_t nowSeconds);

// The ages of the last good backup and of the last proof: as one line, and as fields of an object.
std::string describeBackupAges(const backup::JobStatus& job, uint64_t nowSeconds);
nlohmann::json backupAgesJson(const backup::JobStatus& job, uint64_t nowSeconds);

}  // namespace trainfs::tfs
