// Decides which entries belong in the backup of a class: its own, the targets of its symlinks, and
// files that have moved to another class which may not have them yet (docs/design/recovery.md).
#pragma once

#include <cstdint>
#include <string>

#include "backup/backup_source.h"
#include "backup/capture/source_tree.h"
#include "backup_formats/class_state.h"
#include "backup_formats/sorted_index.h"

namespace trainfs::tfs {

class ClassRules {
 public:
  // `members` are those of the last full backup. It adds guests and linked paths to `next`.
  ClassRules(const FileBackupContext& context, const backup::ClassState& last,
             backup::SortedIndex& members, backup::ClassState& next, int64_t nowSeconds)
      : context_(context), last_(last), members_(members), next_(next), nowSeconds_(nowSeconds) {}

  // What the inode is in the last backup.
  backup::MemberKind memberKind(uint64_t inode);
  bool isMember(uint64_t inode) { return memberKind(inode) != backup::MemberKind::kNone; }
  bool isExcluded(const std::string& path) const;
  // Whether the path alone makes an entry belong.
  bool wants(const std::string& path) const;
  // Whether a file stays although wants() is false for its path. If its former paths are
  // incomplete, it counts as a former file of the class: a later run could not find them out.
  bool keepsAsGuest(uint64_t inode, const std::string& path, const FormerPaths& former);
  void noteAtHome(uint64_t inode) { next_.guests.erase(inode); }

  // A symlink of the class leads there. False: this changes nothing.
  bool addLinked(const std::string& path, backup::LinkRole role, bool isDirectory);
  // Whether a symlink belongs only because it is in the middle of another one's path.
  bool isOnlyOnTheWay(const std::string& path) const;

 private:
  bool isBelowLinkedDirectory(std::string path) const;
  bool hasBackupAfter(const backup::BackupClass& of, int64_t seconds) const;

  const FileBackupContext& context_;
  const backup::ClassState& last_;
  backup::SortedIndex& members_;
  backup::ClassState& next_;
  const int64_t nowSeconds_;
};

}  // namespace trainfs::tfs
