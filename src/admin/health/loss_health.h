// What `tfs health` says about changes that clients have lost, or may have lost.
#pragma once

#include "admin/health/diagnosis.h"

namespace trainfs::tfs {

// Asks the leader of each MDT. The findings are notices: no repair ends them, so a script that
// waits for a healthy file system must not wait for them.
CheckResult checkLosses(const Mount& mount, const ClusterSurvey& survey, bool showsPaths);

}  // namespace trainfs::tfs
