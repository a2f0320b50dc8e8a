// Makes and restores the backups of a policy. The functions throw Failure.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "backup/engine/repository.h"
#include "backup/status.h"
#include "tree/failure.h"

namespace trainfs::tfs {

// The backups that an operation applies to. The policy must have all of these names.
struct BackupScope {
  std::vector<std::string> classes, destinations;  // none: all
  int64_t seconds = INT64_MAX;                     // restore the last backups until then
  bool onlyDue = false;                            // run only what the schedule asks for
};
bool isChosen(const std::vector<std::string>& chosen, const std::string& name);
// The destination that the scope names, or the first.
Repository openChosen(const backup::Policy& policy, const BackupScope& scope);

struct BackupEvents {
  Warn warn;
  std::function<void(const backup::JobStatus&, const StoredBackup&)> stored;
  std::function<void(const backup::JobStatus&, const Failure&)> failed;
};
// A job that fails does not stop the others. Returns an errno if one has failed, or 0.
int runBackups(const backup::Policy& policy, const BackupScope& scope, const BackupEvents& events);

struct RestoreTotals {
  std::vector<StoredBackup> backups;  // those that were used, oldest first
  uint64_t files = 0, bytes = 0;
  uint64_t withoutLayout = 0;  // entries whose layout the target has refused
};
// Restores the `wanted` paths, or else everything, into a new or empty directory. `done` is called
// as soon as the files are there, even if the directory then refuses its own attributes.
void restoreBackup(const backup::Policy& policy, const BackupScope& scope,
                   const std::vector<std::string>& wanted, const std::string& into,
                   const Warn& warn, const std::function<void(const RestoreTotals&)>& done);

}  // namespace trainfs::tfs
