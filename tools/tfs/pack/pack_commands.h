// The commands for dataset shards. docs/formats/shards.md.
#pragma once

#include "tfs/cli/command.h"

namespace trainfs::tfs {

extern const Command kPack, kUnpack;

inline constexpr unsigned kPackThreadsDefault = 8;
// Returns what is wrong, or an empty string.
std::string parsePackThreads(const std::string& text, unsigned& threads);

}  // namespace trainfs::tfs
