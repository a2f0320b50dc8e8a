#pragma once

#include "tfs/cli/command.h"

namespace trainfs::tfs {

extern const Command kTrashCommand;

}  // namespace trainfs::tfs
