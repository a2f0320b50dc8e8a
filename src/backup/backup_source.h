// What one run of a class stores at each of its destinations: files, or a recovery checkpoint. The
// functions throw Failure.
#pragma once

#include <cstdint>
#include <memory>

#include "admin/cluster/mounts.h"
#include "backup/repository.h"
#include "backup_formats/policy.h"
#include "backup_formats/status.h"
#include "snapshot/entries.h"

namespace trainfs::tfs {

class BackupSource {
 public:
  virtual ~BackupSource() = default;
  // It may be called again after a failure. Missing files have their paths below the source.
  virtual BackupResult storeAt(Repository& repository, Time begun) = 0;
  // At least one destination has it.
  virtual void noteStored() {}
};

// These outlive the source.
struct FileBackupContext {
  const backup::Policy& policy;
  const backup::BackupClass& of;
  const Mount& mount;
  const Folder& work;                       // the caller holds the class's lock in it
  std::vector<backup::JobStatus> statuses;  // of all classes
  Warn warn;
};
std::unique_ptr<BackupSource> snapshotFiles(FileBackupContext context);
// Makes the MDTs record changes for the policy's classes, and for no others. Call it before the
// first class runs.
void followChanges(const backup::Policy& policy, const Mount& mount);
// Streams the stores of all MDTs to each destination, as they are at that time.
std::unique_ptr<BackupSource> takeCheckpoint(const Mount& mount, const backup::BackupClass& of);

// The entries of a stored backup.
inline constexpr const char* kBackupData = "data";
inline constexpr const char* kBackupManifest = "manifest";
inline constexpr const char* kBackupRemoved = "removed";  // only in a delta
inline constexpr const char* kBackupQuotas = "quotas";    // with a manifest from version 2 on
std::string dumpNameOf(uint32_t mdt);
inline constexpr const char* kBackupDumps = "MDTS";  // instead, if there are several MDTs

// A restore works in a directory whose name begins like this, and which no backup takes.
inline constexpr const char* kRestoreStagingPrefix = ".tfs-restore-";

}  // namespace trainfs::tfs
