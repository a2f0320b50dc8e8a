// What `tfs health` says if the file system has work for trainfs-manager, and none runs.
#pragma once

#include "admin/health/diagnosis.h"

namespace trainfs::tfs {

inline constexpr const char* kNoManagerKind = "no_manager";

// Queries MDT0, if the caller may.
CheckResult checkManager(const Mount& mount, const ClusterSurvey& survey);

}  // namespace trainfs::tfs
