// The terms in which a metadata operation describes itself. Recalls, conflicts, routing and the
// client's cache updates follow from that description. See docs/design/metadata.md. Plain values.
#pragma once

#include <array>
#include <concepts>
#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "trainfs/protocol/feature_level.h"
#include "trainfs/types.h"

namespace trainfs {

struct Accessed;

// Whether an MDT that is nearly full refuses the operation.
enum class Growth : uint8_t {
  kNone,  // it frees space, needs little, or must not fail
  kGrows,
  kFromLevelScale,  // its records exist only from kLevelScale on
};

// A directory entry that an operation names.
class TouchedEntry {
 public:
  // What happens to the inode to which the entry has led.
  enum class Old : uint8_t { kUntouched, kUnlinked, kMoved };
  // What the operation puts there. kResult is the inode in its reply.
  enum class New : uint8_t { kNothing, kResult, kExchanged, kWhiteout };

  TouchedEntry(InodeId directory, const std::string& name, Old before, New after)
      : directory(directory), before(before), after(after), name_(&name) {}

  const std::string& name() const { return *name_; }
  bool losesInode() const { return before != Old::kUntouched; }
  bool changes() const { return losesInode() || after != New::kNothing; }

  InodeId directory;
  Old before = Old::kUntouched;
  New after = New::kNothing;

 private:
  friend class Footprint;
  TouchedEntry() = default;

  const std::string* name_ = nullptr;
};

// The entries and inodes that an operation touches. It points into the operation, so it is valid
// only until that is moved or replaced.
class Footprint {
 public:
  enum Effect : uint32_t {
    // How inode() changes.
    kAttributes = 1U << 0,  // or extended attributes
    kLinkCount = 1U << 1,
    kWritten = 1U << 2,    // by a writer, whose open has recalled the file
    kByService = 1U << 3,  // see ofService()
    // Attributes with further consequences.
    kSize = 1U << 4,
    kMtime = 1U << 5,
    kPermissions = 1U << 6,
    kOwner = 1U << 7,
    kFlags = 1U << 8,
    kProjectOrMarks = 1U << 9,
    kLayout = 1U << 10,
    kLayoutRemoval = 1U << 11,
    // Of the whole operation.
    kDirectoryTree = 1U << 12,  // it may move or remove a directory
    kFreesObjects = 1U << 13,
  };

  // It changes no entry and no attribute.
  static Footprint none() { return {kNoInode, 0}; }
  // The service of the MDS that logs it also orders it, and recalls what it makes stale. `inode` is
  // kNoInode if the operation has no single inode.
  static Footprint ofService(InodeId inode) { return {inode, kByService}; }
  static Footprint ofAttributes(InodeId inode) { return {inode, kAttributes}; }
  static Footprint ofWrite(InodeId file) { return {file, kWritten}; }
  // These are never recalled, and no request waits for them.
  static Footprint ofAccessTimes(const std::vector<Accessed>& files) {
    Footprint footprint = none();
    footprint.accessed_ = &files;
    return footprint;
  }
  static Footprint ofEntry(TouchedEntry entry) { return none().add(entry); }
  static Footprint ofLink(InodeId inode, TouchedEntry entry) {
    return Footprint(inode, kLinkCount).add(entry);
  }
  static Footprint ofMove(TouchedEntry from, TouchedEntry to) { return none().add(from).add(to); }

  Footprint with(uint32_t effects, bool applies = true) const {
    Footprint footprint = *this;
    if (applies) footprint.effects_ |= effects;
    return footprint;
  }

  // The request goes to the MDT of the first entry, or else to that of the first inode.
  std::span<const TouchedEntry> entries() const& { return {entries_.data(), entryCount_}; }
  // An unnamed file has a directory, but changes no entry.
  std::span<const TouchedEntry> changedEntries() const& {
    return entries().first(entries_[0].changes() ? entryCount_ : 0);
  }
  void entries() const&& = delete;
  void changedEntries() const&& = delete;

  bool hasAny(uint32_t effects) const { return (effects_ & effects) != 0; }
  bool namesInode() const { return hasAny(kAttributes | kLinkCount | kWritten | kByService); }
  InodeId inode() const { return inode_; }
  InodeId inodeIf(uint32_t effects) const { return hasAny(effects) ? inode_ : kNoInode; }
  bool changesEntries() const { return entries_[0].changes(); }
  // Those of the entries, each once.
  std::vector<InodeId> directories() const;
  // All that the operation names by number.
  std::vector<InodeId> inodes() const;

 private:
  Footprint(InodeId inode, uint32_t effects) : inode_(inode), effects_(effects) {}
  Footprint& add(TouchedEntry entry) {
    entries_[entryCount_++] = entry;
    return *this;
  }

  std::array<TouchedEntry, 2> entries_ = {TouchedEntry(), TouchedEntry()};
  InodeId inode_;
  uint32_t effects_;
  uint32_t entryCount_ = 0;
  const std::vector<Accessed>* accessed_ = nullptr;
};

// What each operation declares. Nothing has a default.
//
//   kNumber         identifies it in the log; never changed or reused
//   featureLevel()  the lowest level whose programs can apply it
//   fields()        passes the logged fields to a RecordCodec, in the order of the bytes
template <typename Op, typename Codec>
concept DescribedOperation = requires(const Op& op, Codec& codec) {
  { Op::kNumber } -> std::same_as<const uint8_t&>;
  { op.featureLevel() } -> std::same_as<FeatureLevel>;
  { op.growth() } -> std::same_as<Growth>;
  { op.footprint() } -> std::same_as<Footprint>;
  Op::fields(codec, op);
};

}  // namespace trainfs
