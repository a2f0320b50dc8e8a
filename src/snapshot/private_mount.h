// A mount that only this process can reach. The functions throw Failure.
#pragma once

#include "admin/cluster/mounts.h"
#include "snapshot/entries.h"
#include "trainfs/types.h"

namespace trainfs::tfs {

// Mounts the whole file system with the key of this command, and returns its root. The mount has no
// path, and ends with its last descriptor, also if the process is killed. Call it on the main
// thread, which loses its view of the node's other trainfs mounts.
Folder mountPrivately(const Mount& fileSystem);

// Opens a directory wherever it is now. Fails with ESTALE if it has been removed.
Folder openByInode(const Folder& root, InodeId directory);

}  // namespace trainfs::tfs
