// A mount that only this process can reach. The functions throw Failure.
#pragma once

#include "admin/cluster/mounts.h"
#include "snapshot/entries.h"
#include "trainfs/types.h"

namespace trainfs::tfs {

// Mounts the whole file system with the key of this command, and returns its root. The mount has no
// path, and ends with its last descriptor, also if the process is killed.
Folder mountPrivately(const Mount& fileSystem);

// Mounts HOST:/FSNAME[/DIRECTORY] on an absolute path without symlinks, which need not exist (see
// mount_point.h). Only this process and its children see the mount, and it ends with them. Call it
// on the main thread; threads that exist already do not see it.
void mountPrivatelyAt(const Mount& source, const std::string& point);

// Opens a directory wherever it is now. Fails with ESTALE if it has been removed. Its path in
// messages is `shownAs`, or else the one from the root.
Folder openByInode(const Folder& root, InodeId directory, const std::string& shownAs);

}  // namespace trainfs::tfs
