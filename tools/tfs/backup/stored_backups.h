// The verbs of tfs backup that work on what is stored. They return the exit status, or throw
// Failure.
#pragma once

#include "tfs/backup/backup_options.h"

namespace trainfs::tfs {

int runBackupList(const backup::Policy& policy, const BackupRequest& request);
int runBackupVerify(const backup::Policy& policy, const BackupRequest& request);
int runBackupAdopt(const backup::Policy& policy, const BackupRequest& request);
int runBackupRelease(const backup::Policy& policy, const BackupRequest& request);

}  // namespace trainfs::tfs
