// tfs backup run and restore. Both return the exit status, or throw Failure.
#pragma once

#include "tfs/backup/backup_options.h"

namespace trainfs::tfs {

int runBackups(const backup::Policy& policy, const BackupRequest& request);
int restoreBackup(const backup::Policy& policy, const BackupRequest& request);

}  // namespace trainfs::tfs
