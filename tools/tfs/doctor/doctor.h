// tfs doctor: names the bottleneck, with the evidence and the command that would help.
#pragma once

#include "tfs/cli/command.h"

namespace trainfs::tfs {

extern const Command kDoctor;

}  // namespace trainfs::tfs
