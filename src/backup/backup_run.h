// Makes the backups of a policy. The functions throw Failure.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "admin/cluster/mounts.h"
#include "backup/repository.h"
#include "backup_formats/status.h"
#include "snapshot/entries.h"
#include "tree/failure.h"

namespace trainfs::tfs {

// The backups that an operation applies to. The policy must have all of these names.
struct BackupScope {
  std::vector<std::string> classes, destinations;  // none: all
  int64_t seconds = INT64_MAX;                     // restore the last backups until then
  bool onlyDue = false;                            // run only what the schedule asks for
  std::string fileSystem = {};                     // whose backups to restore; empty: the default
};
bool isChosen(const std::vector<std::string>& chosen, const std::string& name);
// The destination that the scope names, or the first.
Repository openChosen(const backup::Policy& policy, const BackupScope& scope);

// The UUID of the source's file system. Empty: it has neither a mount nor a mount-source, or its
// MDS does not reply in time.
std::string fileSystemOf(const backup::Policy& policy);
Mount mountOfBackupSource(const backup::Policy& policy);
// Root's directory for the locks and the state of backups.
Folder openBackupWork(const backup::Policy& policy);
// Without creating it. Nothing: there is none, or the caller is not root.
std::optional<Folder> findBackupWork(const backup::Policy& policy);

std::vector<backup::JobStatus> askStatus(const Mount& mount);
// Sets the fields that differ from `before`, as far as the feature level has them.
void publishStatus(const Mount& mount, const backup::JobStatus& job,
                   const backup::JobStatus& before);

struct BackupEvents {
  Warn warn;
  // Also for a partial backup, although its job has failed.
  std::function<void(const backup::JobStatus&, const BackupResult&)> stored;
  std::function<void(const backup::JobStatus&, const Failure&)> failed;
};
// A job that fails does not stop the others. Returns an errno if one has failed, or 0.
int runBackups(const backup::Policy& policy, const BackupScope& scope, const BackupEvents& events);

}  // namespace trainfs::tfs
