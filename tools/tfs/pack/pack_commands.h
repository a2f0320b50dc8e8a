// The commands for dataset shards. docs/formats/shards.md.
#pragma once

#include "tfs/cli/command_line.h"

namespace trainfs::tfs {

extern const Command kPack, kUnpack;

inline constexpr unsigned kPackThreadsDefault = 8;
CommandOption packThreadsOption(unsigned& threads);

}  // namespace trainfs::tfs
