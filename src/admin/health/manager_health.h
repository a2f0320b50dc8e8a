// What `tfs health` says about trainfs-manager: none runs although it has work, or its alerts fail.
#pragma once

#include "admin/health/diagnosis.h"

namespace trainfs::tfs {

inline constexpr const char* kNoManagerKind = "no_manager";
inline constexpr const char* kUndeliveredKind = "alerts_undelivered";

// Only the manager itself knows the `reason`; it may be empty.
HealthFinding undeliveredNotice(const std::string& receiver, const std::string& reason);

// Queries MDT0, if the caller may.
CheckResult checkManager(const Mount& mount, const ClusterSurvey& survey);

}  // namespace trainfs::tfs
