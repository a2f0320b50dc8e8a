// `tfs bench`. tfs-bench(1) says what it measures, and how.
#pragma once

#include "tfs/cli/command.h"

namespace trainfs::tfs {

extern const Command kBench;

}  // namespace trainfs::tfs
