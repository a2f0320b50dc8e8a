// The restic repository of one destination. The functions throw Failure.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "backup/plan/restore_errors.h"
#include "backup/restic.h"
#include "backup_formats/policy.h"
#include "backup_formats/stored_backup.h"
#include "tree/failure.h"

namespace trainfs::tfs {

using backup::BackupForm;
using backup::StoredBackup;

struct NewBackup {
  std::string className;  // empty: a step that only serves as a parent
  int64_t seconds = 0;
  // Files with the size and mtime that they have in this backup are not read. Empty: all are.
  std::string parent = {};
  BackupForm form = BackupForm::kPlain;
  std::string previous = {};
  uint64_t treeFiles = 0;
  // The names of regular files that restic is given, plus the entries that are missing already. The
  // backup is partial if restic stores fewer.
  uint64_t expectedFiles = 0;
  backup::BucketUses buckets = {};  // of its own manifest
};

struct BackupResult {
  StoredBackup backup;
  std::vector<MissingFile> missing = {};  // may be incomplete, if there are very many
  bool isUnchanged = false;               // `backup` is an earlier one that is still current
};

// A directory of this node that only the caller can enter, and that goes with its contents.
class LocalScratch {
 public:
  explicit LocalScratch(std::string in = "");  // by default in $TMPDIR or /var/tmp
  ~LocalScratch();
  LocalScratch(const LocalScratch&) = delete;
  LocalScratch& operator=(const LocalScratch&) = delete;
  const std::string& path() const { return path_; }

 private:
  std::string path_;
};

class Repository {
 public:
  // Lists its backups, within the destination's timeout. `fileSystem` is the UUID of the caller's,
  // or empty if it has none mounted. `mayCreate`: if there is no repository yet.
  Repository(backup::Destination destination, std::string fileSystem, bool mayCreate);

  const std::string& name() const { return destination_.name; }
  const backup::Destination& destination() const { return destination_; }
  const std::string& fileSystem() const { return fileSystem_; }
  const std::vector<StoredBackup>& backups() const { return backups_; }  // oldest first
  // Names the snapshots that restic cannot read, which backups() lacks. Empty: there are none.
  const std::string& unreadable() const { return unreadable_; }
  const StoredBackup* withId(const std::string& id) const;
  // Lists the backups again and returns true, unless the list is recent.
  bool refresh();
  // The backup of the class that was made last, by this file system or by release 0.2.0.
  std::optional<StoredBackup> last(const std::string& className) const;
  // The backup, after its base and the deltas between them. Empty: one of these is gone.
  std::vector<StoredBackup> chainOf(const StoredBackup& backup) const;

  // Stores entries of a directory. A file that cannot be read makes the backup partial, and is
  // listed by its path from `directory`.
  BackupResult store(const std::string& directory, const std::vector<std::string>& names,
                     const NewBackup& made);
  // Stores one file, whose bytes `produce` passes to its argument. No backup results unless
  // `produce` returns, even if this process is killed.
  using Sink = Restic::Sink;
  StoredBackup storeStream(const std::string& name, const NewBackup& made,
                           const std::function<void(const Sink&)>& produce);
  // What the run knows, for the backups that it stores from now on.
  struct RunContext {
    std::vector<std::string> holds = {};  // the IDs of the class's held backups
    int64_t goodSeconds = 0;              // when its last good run began
    Warn warn = nullptr;
  };
  void setContext(RunContext context) { context_ = std::move(context); }
  // The last attempt to change the repository found no space.
  bool isFull() const { return isFull_; }

  enum class Prune : uint8_t { kNo, kWholePacks, kAndRepack };
  // Forgets backups, and frees all data that no backup has. A backup stays, with its data, if it
  // cannot be deleted or a remaining delta needs it. False: another program is using the
  // repository, and the work is unfinished.
  bool remove(const std::vector<std::string>& ids, Prune prune);
  // Only in a directory. It needs no space, and frees no data.
  void removeWithoutLock(const std::vector<std::string>& ids);
  // Throws if one of these two has left a file that it should have deleted.
  void requireAllRemoved() const;

  void fetch(const StoredBackup& backup, const std::string& path, const std::string& toFile) const;
  // `readsData`: otherwise only the structure is checked. It takes no lock, so backups go on.
  void verify(bool readsData) const;

  struct RestoreErrors {
    std::vector<backup::ErrorPaths> paths;
    std::string message;
  };
  // Takes restic's own patterns. It throws unless each error is about one entry. Such an entry can
  // exist in the target with wrong contents.
  RestoreErrors restoreMatching(const StoredBackup& backup,
                                const std::vector<std::string>& patterns,
                                const std::string& target) const;

 private:
  void create();
  Restic::Ended list() const;
  void takeListing(const char* action, const Restic::Ended& listed);
  std::set<std::string> listSnapshotFiles() const;
  StoredBackup describe(const NewBackup& made) const;
  // These two are for commands that lock the repository. The first removes the locks of dead
  // processes, and the second also waits for the others, up to the destination's timeout.
  Restic::Ended change(const std::vector<std::string>& arguments, const Restic::Options& options);
  Restic::Ended changeOrWait(const std::vector<std::string>& arguments,
                             const Restic::Options& options);
  StoredBackup accept(const Restic::Ended& ended, const StoredBackup& planned,
                      uint64_t expectedFiles);
  void requireFullListing() const;
  // Removes from `ids` those that no listed backup builds on, and returns them.
  std::vector<std::string> takeUnneeded(std::vector<std::string>& ids) const;
  bool forget(std::vector<std::string> ids);
  void dropFromList(const std::vector<std::string>& ids);

  backup::Destination destination_;
  Restic restic_;
  std::string fileSystem_;
  std::vector<StoredBackup> backups_;
  std::chrono::steady_clock::time_point listedAt_ = std::chrono::steady_clock::now();
  RunContext context_;
  std::string unreadable_;
  std::string removalFailure_;  // the first
  bool isFull_ = false;
};

}  // namespace trainfs::tfs
