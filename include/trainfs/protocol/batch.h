// The changes that a client has made locally in directories that it holds, as they travel to the
// MDS and into its log. Plain values. See docs/design/async-dirops.md.
#pragma once

#include <linux/fs.h>
#include <sys/stat.h>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>

#include "trainfs/protocol/changes.h"
#include "trainfs/protocol/feature_level.h"
#include "trainfs/types.h"

namespace trainfs {

inline constexpr size_t kBatchChangesMax = 512;
inline constexpr size_t kBatchedObjectsMax = 64;  // in ReportOp::exists of a batched report
// Below kLevelSmallFiles a client takes fewer, because an older MDS may lead.
inline constexpr size_t kHoldsPerSessionMax = 512, kHoldsOfOlderMdsMax = 128;
inline constexpr uint32_t kNumbersPerGrantMax = 256;

// A directory with one of these flags has no asynchronous operations.
inline constexpr uint32_t kFlagsAgainstHolds =
    FS_IMMUTABLE_FL | FS_APPEND_FL | FS_SYNC_FL | FS_DIRSYNC_FL;

// What a batched SetAttrOp may set.
inline constexpr uint32_t kBatchedAttributes = kSetMode | kSetUid | kSetGid | kSetAtime |
                                               kSetMtime | kSetAtimeNow | kSetMtimeNow |
                                               kKillPrivileges;

struct BatchedChange {
  // The values are wire and log format.
  enum class Kind : uint8_t {
    kCreate,      // a regular file with a reserved inode number; the session has it open
    kUnlink,      // the only name of a regular file, or from kLevelWriteBehind on of a symlink
    kReport,      // as Operation.report
    kRelease,     // as Session.release
    kReturnHold,  // ends the hold of `directory`
    // From kLevelWriteBehind on.
    kMkdir,    // with a reserved inode number; the session holds the new directory
    kRmdir,    // the session holds that directory too
    kSymlink,  // with a reserved inode number
    kSetAttr,  // of `directory` itself, or of a file or symlink whose only name is in it
    // From kLevelSmallFiles on, for regular files and symlinks. The session holds `otherDirectory`
    // too, which may be the same one.
    kRename,       // of the only name, to `newName` in `otherDirectory`
    kLink,         // adds a second name; the first is in `otherDirectory`
    kUnlinkExtra,  // removes one of two names; the other is in `otherDirectory`
  };

  Kind kind = Kind::kCreate;
  InodeId directory = {};  // all but kReport and kRelease
  InodeId inode = {};      // all but kReturnHold

  std::string name = {};  // if changesEntry()
  // If isMutation().
  uint32_t uid = 0, gid = 0;  // of the caller
  Time time = {};             // the client's estimate of the MDS's clock

  uint32_t permissions = 0;  // kCreate and kMkdir; with the umask applied
  bool writing = false;      // kCreate

  ReportOp report = {};       // kReport
  std::string target = {};    // kSymlink
  SetAttrOp attributes = {};  // kSetAttr: the mask, the mode, the owners and the times

  InodeId otherDirectory = {};  // if keepsInode()
  // kRename. `newName` is the only name of `replaced`, or is free if that is kNoInode.
  std::string newName = {};
  InodeId replaced = {};

  // If it removes or replaces a name: as Identity.removal in mds.capnp. Not logged with the change.
  uint64_t removal = 0;

  bool makesInode() const {
    return kind == Kind::kCreate || kind == Kind::kMkdir || kind == Kind::kSymlink;
  }
  bool removesInode() const { return kind == Kind::kUnlink || kind == Kind::kRmdir; }
  // It changes the names of an inode that has one before and after.
  bool keepsInode() const { return kind >= Kind::kRename; }
  bool changesEntry() const { return makesInode() || removesInode() || keepsInode(); }
  // It gives an inode a new name, so it must not be applied without the changes before it.
  bool publishes() const { return kind == Kind::kRename || kind == Kind::kLink; }
  bool unlinksFile() const { return kind == Kind::kUnlink || kind == Kind::kUnlinkExtra; }
  // An application has been told that it has succeeded.
  bool isMutation() const { return changesEntry() || kind == Kind::kSetAttr; }
  bool needsWriteBehind() const { return kind >= Kind::kMkdir; }
  FeatureLevel featureLevel() const {
    if (keepsInode()) return kLevelSmallFiles;
    return needsWriteBehind() ? kLevelWriteBehind : kLevelAsyncDirops;
  }

  // With the file type. Only if makesInode().
  uint32_t mode() const {
    if (kind == Kind::kSymlink) return S_IFLNK | ACCESSPERMS;
    return (kind == Kind::kMkdir ? S_IFDIR : S_IFREG) | (permissions & ACCESSPERMS);
  }
};

inline FeatureLevel featureLevelOfBatch(std::span<const BatchedChange> changes) {
  FeatureLevel level = kLevelAsyncDirops;
  for (const auto& change : changes) level = std::max(level, change.featureLevel());
  return level;
}

// The group and the project that a new inode in the directory gets.
inline uint32_t inheritedGroup(const Attributes& directory, uint32_t callerGid) {
  return (directory.mode & S_ISGID) != 0 ? directory.gid : callerGid;
}
inline uint32_t inheritedProject(const Attributes& directory) {
  return (directory.flags & FS_PROJINHERIT_FL) != 0 ? directory.project : kNoProject;
}

}  // namespace trainfs
