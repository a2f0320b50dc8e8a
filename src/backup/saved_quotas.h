// The quota limits and grace periods that a backup stores beside its files
// (docs/formats/backup.md). The functions throw Failure.
#pragma once

#include <string>

#include "admin/cluster/mounts.h"

namespace trainfs::tfs {

// The text changes only when a limit or a grace period does.
std::string saveQuotas(const Mount& mount);
void restoreQuotas(const Mount& mount, const std::string& saved);

}  // namespace trainfs::tfs
