// Which stored backups a restore or a proof uses. The functions throw Failure.
#pragma once

#include <set>
#include <string>
#include <vector>

#include "backup/backup_run.h"

namespace trainfs::tfs {

using BackupChain = std::vector<StoredBackup>;  // the base first

// Never empty.
BackupChain requireChain(const Repository& repository, const StoredBackup& last);

// The UUID among `owners` whose ownerName() begins with the prefix. `lack` begins the message for
// the case that there is none.
std::string ownerWithPrefix(const std::set<std::string>& owners, const std::string& prefix,
                            const std::string& lack);

// What a restore knows about a destination.
struct KnownBackups {
  std::string destination;
  const std::vector<StoredBackup>& backups;
  std::string fileSystem;              // the mounted one, or empty
  std::set<std::string> adopted = {};  // IDs
};
// The UUID of the file system whose backups a restore uses. Empty: those without one.
std::string chooseOwner(const KnownBackups& known, const BackupScope& scope, const Warn& warn);

// The newest chain of each class in the scope, all of one file system. `wantsAll`: warn about
// classes without a backup.
std::vector<BackupChain> chooseChains(const backup::Policy& policy, const Repository& repository,
                                      const BackupScope& scope,
                                      const std::set<std::string>& adopted, bool wantsAll,
                                      const Warn& warn);

}  // namespace trainfs::tfs
