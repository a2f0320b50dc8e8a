// Proves that backups can be restored: restores a sample of each, and compares it.
#pragma once

#include <functional>

#include "backup/backup_run.h"

namespace trainfs::tfs {

struct ProofTotals {
  std::string id;  // of the newest backup
  uint64_t files = 0, bytes = 0;
  uint64_t compared = 0;  // with the live file; the others have changed, so only their size counts
  backup::BucketUses buckets;  // the sample has none of these files
};

struct ProofEvents {
  Warn warn;
  std::function<void(const backup::JobStatus&, const ProofTotals&)> proved;
  std::function<void(const backup::JobStatus&, const Failure&)> failed;
};
// A proof that fails does not stop the others. Returns an errno if one has failed, or 0. Throws
// Failure if it cannot begin, or cannot record a result.
int proveBackups(const backup::Policy& policy, const BackupScope& scope, const ProofEvents& events);

}  // namespace trainfs::tfs
