// tfs backup restore and tfs backup prove. They return the exit status, or throw Failure.
#pragma once

#include "tfs/backup/backup_options.h"

namespace trainfs::tfs {

int runBackupRestore(const backup::Policy& policy, const BackupRequest& request);
int runBackupProve(const backup::Policy& policy, const BackupRequest& request);

}  // namespace trainfs::tfs
