// Root's private directories among the snapshots, for the locks and the state of backups and
// schedules. The functions throw Failure.
#pragma once

#include <string>

#include "snapshot/entries.h"

namespace trainfs::tfs {

// Opens DIRECTORY/.snapshots/NAME, and creates it if necessary. The name begins with a dot.
Folder openWorkDirectory(const Folder& directory, const std::string& name);

// The lock holds on all nodes. Returns a closed descriptor if another process has it.
Descriptor lockIn(const Folder& work, const std::string& name, bool waits);

}  // namespace trainfs::tfs
