// The records of the trash, from kLevelTrash on. docs/design/trash.md explains them, and
// docs/formats/mdt.md has their bytes. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "trainfs/types.h"

namespace trainfs::mds {

inline constexpr size_t kRemovalNotesMax = 8;     // of one directory
inline constexpr size_t kKeptAclBytesMax = 1024;  // of a directory, in each of its removed names

// Nanoseconds since 1970, limited to what 63 bits hold. Never 0.
uint64_t trashTimeOf(Time time);

struct RemovedNameId {
  InodeId directory;
  std::string name;
  uint64_t timeNs = 0;

  static void fields(auto& codec, auto& id) {
    codec(id.directory);
    codec.text(id.name, kNameBytesMax);
    codec(id.timeNs);
  }
};

struct TrashActor {
  uint32_t uid = 0;
  uint64_t keyId = 0;  // of its session

  static void fields(auto& codec, auto& actor) { codec(actor.uid, actor.keyId); }
};

// What one removal has done to the entries of a directory on one MDT.
struct RemovalNote {
  uint64_t removal = 0;
  Time mtime;           // of the directory, before the first of them went
  uint64_t missed = 0;  // entries that were not kept, or have been purged
};
using RemovalNotes = std::vector<RemovalNote>;  // oldest first

void removalNotesField(auto& codec, auto& notes) {
  codec.shortList(notes, kRemovalNotesMax,
                  [&](auto& note) { codec(note.removal, note.mtime, note.missed); });
}

void stripesField(auto& codec, auto& stripes) {
  codec.shortList(stripes, kDirectoryStripesMax, [&](auto& each) { codec(each.first, each.mdt); });
}

struct RemovedName {
  enum Kind : uint8_t {
    kName,
    kRestored,   // the name of a directory that is back; paths still lead through it
    kReference,  // on the MDT of the inode, if another MDT had the name
    kClosing,    // under the empty name: the directory itself was removed
  };
  Kind kind = kName;
  uint64_t removal = 0;
  TrashActor remover;
  std::string node;
  InodeId inode;
  uint8_t type = 0;  // DT_*
  uint32_t owner = 0;
  uint64_t sizeBytes = 0;
  // The directory at that time. With a longer ACL, the mode admits only its owner.
  uint32_t directoryMode = 0, directoryUid = 0, directoryGid = 0;
  std::string directoryAcl;
  uint32_t inheritedProject = kNoProject;
  RemovalNotes notes;  // kClosing

  bool isEntry() const { return kind == kName || kind == kRestored; }

  static void fields(auto& codec, auto& name) {
    codec(name.kind, name.removal);
    codec.require(name.kind <= RemovedName::kClosing);
    TrashActor::fields(codec, name.remover);
    codec(name.node, name.inode, name.type, name.owner, name.sizeBytes);
    codec(name.directoryMode, name.directoryUid, name.directoryGid, name.directoryAcl);
    codec(name.inheritedProject);
    removalNotesField(codec, name.notes);
  }
};

// It exists from the first removed name of an inode until the last one has left the trash.
struct KeptInode {
  uint32_t references = 0;
  uint64_t lastRemoval = 0;
  uint32_t holder = 0;  // the user who made that removal
  InodeId restoredAs;   // the inode that a restore has made of it
  TrashActor restorer;
  bool dropsOrigin = false;  // its object has left the bucket, or was replaced there
  DirectoryStripes stripes;  // of a directory

  // The rest is empty while the inode exists, and after a file has been restored.
  std::string record;  // as the store had it, with the current atime
  std::vector<std::pair<std::string, std::string>> xattrs;
  std::string data, origin;  // the values under 'B' and 'F'
  bool needsSize = false;    // a writer had died, or a truncation was in progress
  bool isCounted = false;    // its objects count for the holder

  bool hasContent() const { return !record.empty(); }
};

// What the records of one user take on an MDT.
struct TrashUsage {
  uint64_t entries = 0;  // of RemovedName::kName
  uint64_t bytes = 0;    // of all keys and values, roughly
  friend bool operator==(const TrashUsage&, const TrashUsage&) = default;
};

// The decoders return nothing for a corrupt record.
std::string encodeRemovedName(const RemovedName& name);
std::optional<RemovedName> decodeRemovedName(std::string_view bytes);
std::string encodeKeptInode(const KeptInode& kept);
std::optional<KeptInode> decodeKeptInode(std::string_view bytes);
std::string encodeRemovalNotes(const RemovalNotes& notes);
std::optional<RemovalNotes> decodeRemovalNotes(std::string_view bytes);
std::string encodeTrashUsage(const TrashUsage& usage);
std::optional<TrashUsage> decodeTrashUsage(std::string_view bytes);
std::string encodeTrashBytes(uint64_t bytes);
std::optional<uint64_t> decodeTrashBytes(std::string_view bytes);

}  // namespace trainfs::mds
