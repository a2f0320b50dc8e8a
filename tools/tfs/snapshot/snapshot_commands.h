#pragma once

#include "tfs/cli/command.h"

namespace trainfs::tfs {

extern const Command kClone, kRemove, kSnapshot;

}  // namespace trainfs::tfs
