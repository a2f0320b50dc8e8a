// The commands for dataset shards. docs/formats/shards.md.
#pragma once

#include "tfs/cli/command.h"

namespace trainfs::tfs {

extern const Command kPack, kUnpack;

}  // namespace trainfs::tfs
