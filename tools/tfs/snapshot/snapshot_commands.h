#pragma once

#include "tfs/cli/command.h"

namespace trainfs::tfs {

extern const Command kClone, kSnapshot;

}  // namespace trainfs::tfs
