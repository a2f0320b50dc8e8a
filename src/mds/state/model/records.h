// Values of the metadata store: plain structs and their bytes. Little-endian; docs/formats/mdt.md.
// Decoders throw kj::Exception naming the record when it is damaged or of a newer version: what the
// store gives back was written by us, so that is never a caller's fault.
#pragma once

#include <sys/stat.h>

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "mds/state/model/command.h"
#include "mds/state/model/log_entry.h"
#include "trainfs/base/codec.h"
#include "trainfs/types.h"

namespace trainfs::mds {

// Of the whole store, under kFormatVersionKey. Entries, holds, marks and counters carry no version
// of their own; records that will grow fields do.
inline constexpr uint32_t kFormatVersion = 8;  // at floor 0
// The version also stores the MDT's floor, so that a program below the floor refuses the store.
constexpr uint32_t formatVersionAt(FeatureLevel floor) {
  return kFormatVersion + floor;
}
inline constexpr uint32_t kFormatVersionNewest = formatVersionAt(kFeatureLevelMax);
// Version 1 did not know the way from an inode to its names, version 2 did not count settings,
// beside version 3 is a log of older commands, version 4 did not know OSTs' starts, and version 5
// knew neither ACLs nor inodes that were made without a name.
inline constexpr uint32_t kFormatVersionOldest = 6;
// What version 6 lacks is made by upgradeFormat(): the count of what is used, for quotas.

inline constexpr uint32_t kNanosecondsPerSecond = 1'000'000'000;
inline constexpr size_t kClientNameBytesMax = 1024;
inline constexpr size_t kOstTextBytesMax = 1024;  // uuid, host, node, rack
inline constexpr size_t kOstPortsMax = 1024;
inline constexpr size_t kMdtServersMax = 16;

struct InodeRecord {
  Attributes attributes;
  // Where the inode is named first: the directory, and the cookie of the entry's place in it. Kept
  // by names.h. No inode: it has no names any more. Root: itself, 0.
  InodeId parent;
  uint64_t place = 0;
  bool linkable = false;     // made without a name, and may be given its first
  uint64_t hashSeed = 0;     // directories: of nameHash
  DirectoryStripes stripes;  // directories: which MDTs have its names, if not this one all
  std::string target;        // symlinks
  // A layout record: of a regular file, or a directory's own default; empty: none. Kept encoded,
  // because most operations pass it through.
  std::string layout;

  bool isDirectory() const { return S_ISDIR(attributes.mode); }
  bool isRegular() const { return S_ISREG(attributes.mode); }
};
std::string encodeInode(const InodeRecord& record);
InodeRecord decodeInode(InodeId inode, std::string_view bytes);
// Throws, naming the inode, if its layout record is damaged.
Layout decodeLayoutOf(InodeId inode, std::string_view layoutRecord);
Layout decodeLayoutOf(const InodeRecord& record);

struct EntryRecord {
  InodeId inode;
  uint16_t mdt = 0;  // that has the inode now
  uint8_t type = 0;  // DT_*, <dirent.h>
};
std::string encodeEntry(const EntryRecord& entry);
EntryRecord decodeEntry(std::string_view bytes);

struct SlotRecord {
  uint64_t sequence = 0;
  Outcome outcome;
};
std::string encodeSlot(const SlotRecord& slot);
SlotRecord decodeSlot(std::string_view bytes);

inline constexpr size_t kIdleOpensMax = 1024;
struct SessionRecord {
  SessionId id;
  uint32_t epoch = 0;
  std::string clientName;
  bool lapsed = false;      // its term is over, and no renewal is answered while this is said
  bool writesBack = false;  // the OSTs may lack what its client has written
  uint64_t keyId = 0;       // of the key that it belongs to; 0: none
  std::string secret = {};  // for its grants, if it has a key
  std::optional<std::vector<InodeId>> idleOpens = {};  // set while it is idle: see IdleSessionOp
};
std::string encodeSession(const SessionRecord& session);
SessionRecord decodeSession(SessionId id, std::string_view bytes);

struct OstRecord {
  uint32_t index = 0;
  std::string uuid, host;
  std::vector<uint16_t> ports;
  uint32_t chainVersion = 0;
  uint64_t start = 0;  // of the OST, the last that was accepted
  std::string node, rack;
};
// What fails together with the OST.
inline const std::string& nodeOf(const OstRecord& ost) {
  return ost.node.empty() ? ost.host : ost.node;
}
std::string encodeOst(const OstRecord& ost);
OstRecord decodeOst(std::string_view bytes);

struct MdtRecord {
  uint16_t index = 0;
  uint64_t id = 0;  // of its metadata
  std::vector<std::string> servers;
};
std::string encodeMdt(const MdtRecord& mdt);
MdtRecord decodeMdt(std::string_view bytes);

// Counters and numbers under 'C'.
std::string encodeTime(Time time);
Time decodeTime(std::string_view bytes);
std::string encodeNumber(uint64_t number);
std::string encodePosition(const LogPosition& position);
LogPosition decodePosition(std::string_view bytes);
uint64_t decodeNumber(std::string_view key, std::string_view bytes);

}  // namespace trainfs::mds
