// Changes of the name space that mean the same to a client and to the MDS (wire: mds.capnp, Operation). Plain
// values. What the MDS has to add to a change before it can be applied is in src/mds/state/model/command.h.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

#include "trainfs/types.h"

namespace trainfs {

// The type of a changelog record. The numbers are stored and shown: Lustre's enum changelog_rec_type.
enum class ChangeType : uint8_t {
  kCreate = 1,
  kMkdir = 2,
  kHardlink = 3,
  kSymlink = 4,
  kMknod = 5,
  kUnlink = 6,
  kRmdir = 7,
  kRename = 8,
  kClose = 11,  // of a file that had been open for writing
  kLayout = 12,
  kTruncate = 13,
  kSetattr = 14,
  kXattr = 15,
  kMtime = 17,
};

struct LinkOp {
  InodeId inode, parent;
  std::string name;
};

// Which fields of SetAttrOp are meant; the values are wire format.
enum SetAttrMask : uint32_t {
  kSetMode = 1,
  kSetUid = 2,
  kSetGid = 4,
  kSetSize = 8,
  kSetAtime = 16,
  kSetMtime = 32,
  kSetAtimeNow = 64,
  kSetMtimeNow = 128,
  kSetFlags = 256,
  kKillPrivileges = 512,  // with size: clear set-user-ID and, on group-executables, set-group-ID
  kGrowSize = 1024,       // to sizeBytes, if that is more; in place of kSetSize
  kCutObjects = 2048,     // with either size: the OSTs cut the objects to keepBytes first
  kSetProject = 4096,
  kAddMarks = 8192,       // InodeMark bits in `flags`; alone, from kLevelSnapshots on
  kRemoveMarks = 16384,   // likewise
};
// Bits of Attributes::flags that chattr(1) neither shows nor sets.
enum InodeMark : uint32_t {
  kSealed = 1U << 24,         // part of a snapshot; the inode is immutable too
  kSealedByOwner = 1U << 25,  // its owner may remove the seal, and not only root
  kHasSnapshots = 1U << 26,   // listings of this directory omit kSnapshotsName
  kUncharged = 1U << 27,      // it counts for no quota; new entries of a directory inherit this
  kSealedByTenant = 1U << 28,  // root with a restricted key may remove the seal too
};
inline constexpr uint32_t kInodeMarks =
    kSealed | kSealedByOwner | kHasSnapshots | kUncharged | kSealedByTenant;
inline constexpr const char* kSnapshotsName = ".snapshots";
// The errno for a change of an immutable or append-only inode.
constexpr int protectionError(uint32_t flags) {
  return (flags & kSealed) != 0 ? EROFS : EPERM;
}
// As an errno, from an MDT to a client: the file has to get objects of its own first.
inline constexpr int kObjectsAreShared = EL2HLT;

// What Attributes::settings counts.
inline constexpr uint32_t kSetSizeOrMtime = kSetSize | kSetMtime | kSetMtimeNow;

struct SetAttrOp {
  InodeId inode;
  uint32_t mask = 0;
  uint32_t mode = 0, uid = 0, gid = 0;
  uint64_t sizeBytes = 0;
  Time atime, mtime;
  uint32_t flags = 0;
  uint64_t keepBytes = 0;  // of the file, when the objects are cut; at most sizeBytes
  uint32_t project = 0;
};

struct SetXattrOp {
  InodeId inode;
  std::string name, value;
  bool create = false, replace = false;  // XATTR_CREATE, XATTR_REPLACE
};
struct RemoveXattrOp {
  InodeId inode;
  std::string name;
};

// A write of that time, under the file's present count of settings, becomes part of what is known of
// it. Another one may have been later: then ctime was moved with it, which a time ahead that utimes()
// has set does not do.
inline void noteWritten(Attributes& attributes, Time written) {
  bool later = attributes.mtime > written && attributes.mtime <= attributes.ctime;
  if (!later) attributes.mtime = written;
  attributes.ctime = std::max(attributes.ctime, written);
}

// What was read, and when; under which Attributes::settings.
struct Accessed {
  InodeId inode;
  Time time;
  uint64_t settings = 0;
};
inline constexpr size_t kAccessedMax = 1024;
struct AccessedOp {
  std::vector<Accessed> files;  // at most kAccessedMax
};

// Data of a file that is on its MDT (striping::bytesOnMdt). Size and times follow.
struct WriteOp {
  InodeId inode;
  uint64_t offsetBytes = 0;
  std::string data;
  bool killPrivileges = false;
  bool atEnd = false;  // an append: EIO if the file ends elsewhere
};

// What a writer knows; never shrinks the file.
struct ReportOp {
  InodeId inode;
  uint64_t sizeBytes = 0;
  uint64_t usedBytes = 0;                            // 0: unknown
  Time mtime;                                        // {0,0}: unchanged
  std::vector<std::pair<uint8_t, uint32_t>> exists;  // (component, stripe)
  bool stillWriting = false;
  bool killPrivileges = false;
  uint64_t settings = 0;   // Attributes::settings that size and mtime were made under
  bool overtaken = false;  // some of it was written under an older count
  // Of the layout that `exists` refers to; 0: unknown. The leader checks it, and does not log it.
  uint32_t generation = 0;
};

}  // namespace trainfs
