// The operations that a client can request (wire: src/protocol/operation_wire.h). Each describes
// itself, see footprint.h. The MDS's own are in src/mds/state/model/command.h. Plain values.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "trainfs/protocol/acl_names.h"
#include "trainfs/protocol/footprint.h"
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

enum class Opening : uint8_t { kNot, kReading, kWriting };

inline constexpr uint16_t kAnyMdt = 0xffff;  // for a new directory: the MDS chooses

// The level of an operation that has this layout, and otherwise needs `least`.
inline FeatureLevel featureLevelWith(const Layout& layout, FeatureLevel least = 0) {
  return layout.usesParity() ? kLevelParity : least;
}

// A client's create is exclusive, see "The path of a create" in docs/design/metadata.md.
struct CreateOp {  // regular file, directory, symlink, FIFO, socket, device: by the type in `mode`
  InodeId parent;
  std::string name;
  uint32_t mode = 0;   // as asked for
  uint32_t umask = 0;  // takes from `mode`, unless the parent has a default ACL, which does instead
  uint64_t device = 0;
  std::string target;     // symlink
  bool exclusive = true;  // EEXIST if there; else a regular file there is answered with existed
  bool writing = false;   // mark it as being written by the session; the MDS sets it from `opening`
  uint16_t mdt = kAnyMdt;           // that is to have the directory; not logged
  Opening opening = Opening::kNot;  // how the session has the file open afterwards; not logged
  bool unnamed = false;   // regular file without a name, held by the session (O_TMPFILE)
  bool linkable = false;  // unnamed: it may be given a name (no O_EXCL)
  InodeId newInode;       // chosen by the leader, above every number used before
  Layout layout;  // regular file: chosen by the leader, first component instantiated if there are
                  // OSTs; directory: its own default layout, empty for what it inherits
  std::string layoutText;  // the layout that the client requests, if any; not logged

  static constexpr uint8_t kNumber = 0;
  static constexpr std::string_view kName = "create";
  FeatureLevel featureLevel() const { return featureLevelWith(layout); }
  Growth growth() const { return Growth::kGrows; }
  Footprint footprint() const {
    const auto after = unnamed ? TouchedEntry::New::kNothing : TouchedEntry::New::kResult;
    return Footprint::ofEntry({parent, name, TouchedEntry::Old::kUntouched, after});
  }
  static void fields(auto& codec, auto& op) {
    codec(op.parent, op.name, op.mode, op.umask, op.device, op.target, op.exclusive, op.writing,
          op.unnamed, op.linkable, op.newInode, op.layout);
  }
};

struct UnlinkOp {
  InodeId parent;
  std::string name;
  // Sessions that have an inode open (leader's table and the caller's own word): should the last
  // link of one go, it stays as their orphan instead of being destroyed.
  std::vector<std::pair<InodeId, SessionId>> holders;
  std::vector<InodeId> keepOpen;  // what the client has open; not logged

  static constexpr uint8_t kNumber = 2;
  static constexpr std::string_view kName = "unlink";
  FeatureLevel featureLevel() const { return 0; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const {
    return Footprint::ofEntry(
               {parent, name, TouchedEntry::Old::kUnlinked, TouchedEntry::New::kNothing})
        .with(Footprint::kFreesObjects);
  }
  static void fields(auto& codec, auto& op) { codec(op.parent, op.name, op.holders); }
};

struct RmdirOp {
  InodeId parent;
  std::string name;
  // As UnlinkOp's: an open directory stays for getattr.
  std::vector<std::pair<InodeId, SessionId>> holders;
  std::vector<InodeId> keepOpen;  // what the client has open; not logged
  InodeId meant;  // ESTALE if the name leads elsewhere; kNoInode: whichever it is; not logged

  static constexpr uint8_t kNumber = 3;
  static constexpr std::string_view kName = "rmdir";
  FeatureLevel featureLevel() const { return 0; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const {
    return Footprint::ofEntry(
               {parent, name, TouchedEntry::Old::kUnlinked, TouchedEntry::New::kNothing})
        .with(Footprint::kDirectoryTree);
  }
  static void fields(auto& codec, auto& op) { codec(op.parent, op.name, op.holders); }
};

struct RenameOp {
  InodeId parent;
  std::string name;
  InodeId newParent;
  std::string newName;
  bool noReplace = false, exchange = false;
  std::vector<std::pair<InodeId, SessionId>> holders;
  bool whiteout = false;  // RENAME_WHITEOUT: leaves a character device 0:0 behind
  InodeId newInode;       // for that; chosen by the leader
  std::vector<InodeId> keepOpen;  // what the client has open; not logged
  InodeId meant;                  // by the new name, as RmdirOp's

  static constexpr uint8_t kNumber = 4;
  static constexpr std::string_view kName = "rename";
  FeatureLevel featureLevel() const { return 0; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const {
    using enum TouchedEntry::Old;
    using enum TouchedEntry::New;
    const auto left = exchange ? kExchanged : whiteout ? kWhiteout : kNothing;
    return Footprint::ofMove({parent, name, kMoved, left},
                             {newParent, newName, exchange ? kMoved : kUnlinked, kResult})
        .with(Footprint::kDirectoryTree | Footprint::kFreesObjects);
  }
  static void fields(auto& codec, auto& op) {
    codec(op.parent, op.name, op.newParent, op.newName, op.noReplace, op.exchange, op.holders);
    codec.since(7, op.whiteout, op.newInode);
  }
};

struct LinkOp {
  InodeId inode, parent;
  std::string name;

  static constexpr uint8_t kNumber = 1;
  static constexpr std::string_view kName = "link";
  FeatureLevel featureLevel() const { return 0; }
  Growth growth() const { return Growth::kGrows; }
  Footprint footprint() const {
    return Footprint::ofLink(
        inode, {parent, name, TouchedEntry::Old::kUntouched, TouchedEntry::New::kResult});
  }
  static void fields(auto& codec, auto& op) { codec(op.inode, op.parent, op.name); }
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
  kBypassesTrash = 1U << 30,   // the trash keeps nothing that is removed below this directory
};
inline constexpr uint32_t kInodeMarks =
    kSealed | kSealedByOwner | kHasSnapshots | kUncharged | kSealedByTenant | kBypassesTrash;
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

  bool sets(uint32_t anyOf) const { return (mask & anyOf) != 0; }

  static constexpr uint8_t kNumber = 5;
  static constexpr std::string_view kName = "setattr";
  FeatureLevel featureLevel() const { return sets(kAddMarks | kRemoveMarks) ? kLevelSnapshots : 0; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const {
    return Footprint::ofAttributes(inode)
        .with(Footprint::kSize, sets(kSetSize | kGrowSize))
        .with(Footprint::kMtime, sets(kSetMtime | kSetMtimeNow))
        .with(Footprint::kPermissions, sets(kSetMode))
        .with(Footprint::kOwner, sets(kSetUid | kSetGid))
        .with(Footprint::kFlags, sets(kSetFlags))
        .with(Footprint::kProjectOrMarks, sets(kSetProject | kAddMarks | kRemoveMarks));
  }
  static void fields(auto& codec, auto& op) {
    codec(op.inode, op.mask, op.mode, op.uid, op.gid, op.sizeBytes, op.atime, op.mtime, op.flags,
          op.keepBytes);
    codec.since(7, op.project);
  }
};

struct SetXattrOp {
  InodeId inode;
  std::string name, value;
  bool create = false, replace = false;  // XATTR_CREATE, XATTR_REPLACE

  static constexpr uint8_t kNumber = 6;
  static constexpr std::string_view kName = "setxattr";
  FeatureLevel featureLevel() const { return 0; }
  Growth growth() const { return Growth::kGrows; }
  Footprint footprint() const {
    return Footprint::ofAttributes(inode)
        .with(Footprint::kPermissions, name == kAccessAclXattr)
        .with(Footprint::kLayout, name == kLayoutXattr);
  }
  static void fields(auto& codec, auto& op) {
    codec(op.inode, op.name, op.value, op.create, op.replace);
  }
};

struct RemoveXattrOp {
  InodeId inode;
  std::string name;

  static constexpr uint8_t kNumber = 7;
  static constexpr std::string_view kName = "removexattr";
  FeatureLevel featureLevel() const { return 0; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const {
    return Footprint::ofAttributes(inode)
        .with(Footprint::kPermissions, name == kAccessAclXattr)
        .with(Footprint::kLayoutRemoval, name == kLayoutXattr);
  }
  static void fields(auto& codec, auto& op) { codec(op.inode, op.name); }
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

  static void fields(auto& codec, auto& part) { codec(part.inode, part.time, part.settings); }
};

inline constexpr size_t kAccessedMax = 1024;
struct AccessedOp {
  std::vector<Accessed> files;  // at most kAccessedMax

  static constexpr uint8_t kNumber = 23;
  static constexpr std::string_view kName = "accessed";
  FeatureLevel featureLevel() const { return 0; }
  Growth growth() const {
    for (const auto& file : files)
      if (file.time != Time{}) return Growth::kFromLevelScale;
    return Growth::kNone;  // it only waits for earlier commands, and must not fail
  }
  Footprint footprint() const { return Footprint::ofAccessTimes(files); }
  static void fields(auto& codec, auto& op) { codec(op.files); }
};

// Data of a file that is on its MDT (striping::bytesOnMdt). Size and times follow.
struct WriteOp {
  InodeId inode;
  uint64_t offsetBytes = 0;
  std::string data;
  bool killPrivileges = false;
  bool atEnd = false;  // an append: EIO if the file ends elsewhere

  static constexpr uint8_t kNumber = 34;
  static constexpr std::string_view kName = "write";
  FeatureLevel featureLevel() const { return 0; }
  Growth growth() const { return Growth::kGrows; }
  Footprint footprint() const { return Footprint::ofWrite(inode); }
  static void fields(auto& codec, auto& op) {
    codec(op.inode, op.offsetBytes, op.data, op.killPrivileges, op.atEnd);
  }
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

  static constexpr uint8_t kNumber = 9;
  static constexpr std::string_view kName = "report";
  FeatureLevel featureLevel() const { return 0; }
  Growth growth() const { return Growth::kNone; }
  Footprint footprint() const { return Footprint::ofWrite(inode); }
  static void fields(auto& codec, auto& op) {
    codec(op.inode, op.sizeBytes, op.usedBytes, op.mtime, op.exists, op.stillWriting,
          op.killPrivileges, op.settings, op.overtaken);
  }
};

template <typename... Others>
using ClientOperationOr =
    std::variant<CreateOp, LinkOp, UnlinkOp, RmdirOp, RenameOp, SetAttrOp, SetXattrOp,
                 RemoveXattrOp, ReportOp, AccessedOp, WriteOp, Others...>;
using ClientOperation = ClientOperationOr<>;

Footprint footprintOf(const ClientOperation& op);

// For statistics and the audit log, by the index in the variant.
inline constexpr auto kClientOperationNames = []<typename... Ops>(std::variant<Ops...>*) {
  return std::array{Ops::kName...};
}(static_cast<ClientOperation*>(nullptr));

}  // namespace trainfs
