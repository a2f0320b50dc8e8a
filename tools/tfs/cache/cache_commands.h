// The commands for the disk cache of a mount.
#pragma once

#include "tfs/cli/command.h"

namespace trainfs::tfs {

extern const Command kWarmup, kLadvise, kCache;

}  // namespace trainfs::tfs
