// For the commands that give trainfs-manager work.
#pragma once

#include <string>

#include "admin/cluster/mounts.h"

namespace trainfs::tfs {

// Warns if no manager is active. `effect` is followed by "until a manager is active". It says
// nothing if MDT0 cannot be queried.
void warnIfNoManager(const char* command, const Mount& mount, const std::string& effect);

}  // namespace trainfs::tfs
