// The commands that show and limit the I/O of jobs.
#pragma once

#include "tfs/cli/command.h"

namespace trainfs::tfs {

extern const Command kTop, kQos, kProfile;

}  // namespace trainfs::tfs
