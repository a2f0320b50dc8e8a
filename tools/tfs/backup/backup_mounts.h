// Lets tfs backup work on a node without a mount. The file system appears at the policy's source,
// for this process only, so the backup engine sees the same paths as on any other node. For the
// main thread. The functions throw Failure.
#pragma once

#include <string>

#include "tfs/backup/backup_options.h"

namespace trainfs::tfs {

// Does nothing if the source is mounted, or the policy has no mount-source. A verb that only reads
// the repository goes on without the mount, and drops a mount-source whose MDS does not reply.
void mountBackupSource(backup::Policy& policy, const BackupRequest& request);

// Mounts the file system of HOST:/FSNAME/PATH, and returns the same text with a slash in front,
// which is then the path of that directory.
std::string mountRestoreTarget(const std::string& word);

// Warns if the mount-source is not the directory that the source is.
void checkMountSource(const backup::Policy& policy);

}  // namespace trainfs::tfs
