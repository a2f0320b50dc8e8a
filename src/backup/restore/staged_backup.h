// The entries that a restore needs from one backup, in a private directory. The functions throw
// Failure. They follow no symlink that restic has restored.
#pragma once

#include <atomic>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "backup/backup_source.h"
#include "backup/plan/restore_plan.h"
#include "backup/repository.h"
#include "snapshot/entries.h"

namespace trainfs::tfs {

// For Repository::restoreMatching(). The rule's path is below `data`.
std::string resticPatternOf(const backup::IncludeRule& rule);

class StagedBackup {
 public:
  // `index` is that of the backup's manifest in `stored`. It creates its directory in `staging`,
  // which must be private and stay open.
  StagedBackup(backup::StoredEntries& stored, uint32_t index, const Folder& staging,
               bool setsLayouts)
      : stored_(stored),
        index_(index),
        folder_(staging.makePrivate(std::to_string(index))),
        resticTarget_(staging.procPathForChild(std::to_string(index))),
        setsLayouts_(setsLayouts) {}

  // Runs restic. For a manifest of version 1, it also adds the symlinks and special files below
  // `paths` to `stored`, and then returns true if there are any.
  bool download(const Repository& repository, const StoredBackup& backup,
                const std::vector<bool>& isNeeded, const std::vector<std::string>& paths);
  // Sets `isIntact` for the needed entries that are, and completes their layouts.
  void check(const std::vector<bool>& isNeeded, std::vector<bool>& isIntact);

  Folder openData() const { return folder_.open(kBackupData); }
  const std::string& resticError() const { return resticError_; }
  bool hasResticFailedOn(backup::EntryId id) const;
  uint64_t withoutLayout() const { return withoutLayout_; }
  // A directory whose mode check() has changed, so that a user other than root can empty it.
  bool isUnlocked(backup::EntryId id) const { return unlocked_.contains(id); }
  // Call it before any move. Nothing: the directory is absent.
  std::optional<EntryAttributes> attributesOf(backup::EntryId directory);
  void move(backup::EntryId id, const Folder& into, const std::string& name);

 private:
  backup::EntryId root() const { return stored_.manifests()[index_].entries.front(); }
  const Folder* open(backup::EntryId directory);  // valid until the next call; null: it is absent
  void createEmptyFiles(const std::vector<bool>& isNeeded);
  void createDirectory(backup::EntryId id, std::set<backup::EntryId>& created) const;
  void addSpecials(backup::EntryId directory, const Folder& folder);
  bool checkEntry(backup::EntryId id, const Folder& parent);
  void checkTree(backup::EntryId id, const Folder& parent, const std::vector<bool>& isNeeded,
                 std::vector<bool>& isIntact);

  backup::StoredEntries& stored_;
  const uint32_t index_;
  const Folder folder_;
  const std::string resticTarget_;  // the target's owner could replace a directory of a plain path
  const bool setsLayouts_;
  std::string resticError_;
  std::set<backup::EntryId> failed_;
  std::set<uint64_t> failedInodes_;  // restic reports only one name of a file
  std::atomic<uint64_t> withoutLayout_ = 0;
  std::map<backup::EntryId, EntryAttributes> unlocked_;
  backup::EntryId openedId_ = backup::kNoEntry;
  std::optional<Folder> opened_;
};

}  // namespace trainfs::tfs
