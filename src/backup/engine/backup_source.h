// What one run of a class stores at each of its destinations: files, or a recovery checkpoint. The
// functions throw Failure.
#pragma once

#include <cstdint>
#include <memory>

#include "admin/cluster/mounts.h"
#include "backup/engine/repository.h"
#include "backup/policy.h"
#include "snapshot/entries.h"

namespace trainfs::tfs {

class BackupSource {
 public:
  virtual ~BackupSource() = default;
  virtual StoredBackup storeAt(Repository& repository, int64_t seconds) = 0;
  // At least one destination has it.
  virtual void noteStored() {}
};

// Clones the class's files into the entry of `work` that has the class's name.
std::unique_ptr<BackupSource> snapshotFiles(const backup::Policy& policy,
                                            const backup::BackupClass& of, const Folder& work,
                                            const Warn& warn);
// Copies the stores of all MDTs to this node.
std::unique_ptr<BackupSource> takeCheckpoint(const Mount& mount, const backup::BackupClass& of);

// The entries of a stored backup.
inline constexpr const char* kBackupData = "data";
inline constexpr const char* kBackupManifest = "manifest";
std::string dumpNameOf(uint32_t mdt);

}  // namespace trainfs::tfs
