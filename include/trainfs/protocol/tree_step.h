// One step of the MDS through a directory tree, from kLevelOwnedSnapshots on. A step handles a page
// of entries, keeps no state, and can be repeated. See docs/design/snapshots.md.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "trainfs/types.h"

namespace trainfs {

// The values of both enums are wire format.
enum class TreeWork : uint8_t {
  kCompare,  // skips each entry in which the source and the target may differ
  kCopy,     // makes the entries below the target equal to those below the source
  kSeal,     // seals all that is below the target
  kSealTop,  // gives the target itself the attributes of the source, and seals it
  kRemove,   // removes all that is below the target
};
enum TreeOption : uint8_t {
  kComparesTimes = 1,  // kCompare: the mtime of a directory counts
  kSealsFiles = 2,     // kCopy
  kSyncsFiles = 4,     // kCopy: the reply lists the files that an OST may not have synced yet
  kRemovesSeals = 8,   // kRemove: also unseals, and ignores the modes of the caller's directories
};

// What kCopy has copied, or kCompare has found equal, depends on a bucket. These are wire format
// too.
enum TreeReleased : uint8_t {
  kHasReleasedFiles = 1,
  kHasUnversionedFiles = 2,  // the origin of one of them has no version ID
};

inline constexpr size_t kTreeCursorBytesMax = 1088;
inline constexpr size_t kTreePathBytesMax = 4095;

// An OST has long synced the data of a file that is older.
inline constexpr int64_t kMayBeUnsyncedSeconds = 600;

struct TreeStep {
  TreeWork work = TreeWork::kCompare;
  uint8_t options = 0;
  // Directories of one MDT, without stripes. kSeal and kRemove have no source.
  InodeId source, target;
  InodeId links;       // kCopy: a scratch directory for files with several names, or none
  InodeId passedOver;  // kCopy: a directory of the source that counts as absent, or none
  Time mtime;          // kSealTop: of the target
  std::string cursor;  // empty at first, and then that of the last reply
};

struct TreeTotals {
  uint64_t entries = 0;           // that it has looked at
  uint64_t files = 0, bytes = 0;  // kCopy: without directories, and without what it has skipped
  uint64_t changes = 0;           // entries that it has added or removed
  uint64_t digest = 0;            // kCopy: the sum of the hashes of what it has seen of the source

  TreeTotals& operator+=(const TreeTotals& more) {
    entries += more.entries;
    files += more.files;
    bytes += more.bytes;
    changes += more.changes;
    digest += more.digest;
    return *this;
  }
};

struct TreePage {
  std::string cursor;  // empty: the walk is complete
  // The path of an entry that the MDS leaves to the caller, who handles it before the next step.
  std::string skipped;
  TreeTotals totals;
  std::vector<std::string> unsynced;  // layout records, each with its `source`
  uint8_t released = 0;               // TreeReleased. TreeTotals cannot grow: an ioctl has it.
};

constexpr bool hasSource(TreeWork work) {
  return work != TreeWork::kSeal && work != TreeWork::kRemove;
}

// The name in the scratch directory of a file with several names.
inline std::string scratchNameOf(uint64_t inode, Time ctime) {
  return std::to_string(inode) + "-" + std::to_string(ctime.seconds) + "-" +
         std::to_string(ctime.nanoseconds);
}

}  // namespace trainfs
