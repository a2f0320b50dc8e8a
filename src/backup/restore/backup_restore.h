// Restores the backups of all classes as one tree. The function throws Failure.
#pragma once

#include <functional>
#include <set>
#include <string>
#include <vector>

#include "backup/backup_run.h"
#include "backup/restore/released_restore.h"

namespace trainfs::tfs {

struct BucketAccess {
  BucketSender send;
  std::set<std::string> served = {};  // the buckets that an agent has
};

struct RestoreOptions {
  std::vector<std::string> paths;  // absolute, or relative to the source; none: everything
  std::string into;                // a new or empty directory
  bool allowsPartial = false;
  bool withSettings = false;  // projects, chattr flags and quota limits
  // Only if there are released files. It throws Failure if it cannot create any on that mount.
  std::function<BucketAccess(const Mount&)> connect = nullptr;
};

struct RestoreTotals {
  std::vector<StoredBackup> backups;  // the last one of each class, oldest first
  uint64_t files = 0, bytes = 0;
  backup::BucketUses buckets;        // the released files among these
  uint64_t withoutLayout = 0;        // entries whose layout the target has refused
  std::vector<std::string> missing;  // only with `allowsPartial`
};

// `done` is called as soon as the files are there. A failure can still follow: EUCLEAN if some are
// missing, or an error with the target's own attributes or with the settings.
void restoreBackup(const backup::Policy& policy, const BackupScope& scope,
                   const RestoreOptions& options, const Warn& warn,
                   const std::function<void(const RestoreTotals&)>& done);

}  // namespace trainfs::tfs
