#pragma once

#include "tfs/cli/command.h"

namespace trainfs::tfs {

extern const Command kBackup, kRecover;

}  // namespace trainfs::tfs
