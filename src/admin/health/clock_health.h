// Compares the clocks of the servers, for `tfs health` and for backups.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "admin/health/diagnosis.h"

namespace trainfs::tfs {

inline constexpr const char* kClockSkewKind = "clock_skew";

// How far each server's clock is at least ahead of this node's, in milliseconds, by its name.
using ClockReadings = std::map<std::string, int64_t>;

// Only an administrator gets the clocks of the OSSs.
CheckResult checkClockSkew(const Mount& mount, const ClusterSurvey& survey);

// Names the servers that differ from the median. This node's clock decides a tie. Pure.
std::vector<HealthFinding> diagnoseClocks(const ClockReadings& readings);

// The seconds to add to this node's clock if MDT0's leader and a few OSSs outvote it; otherwise 0.
int64_t askClockCorrection(const Mount& mount);

}  // namespace trainfs::tfs
