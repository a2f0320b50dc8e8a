// One step of the MDS through the trash below a path, from kLevelTrash on. A step handles a page of
// entries, keeps no state, and can be repeated. See docs/design/trash.md.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "trainfs/types.h"

namespace trainfs {

inline constexpr size_t kTrashPathBytesMax = 4095, kTrashCursorBytesMax = 6144;
inline constexpr size_t kTrashNodeBytesMax = 255;
// Of an encoded request or page. Either fits into one ioctl.
inline constexpr size_t kTrashMessageBytesMax = 16'128;
inline constexpr uint16_t kAnyTrashDepth = UINT16_MAX;

// The values of the enums are wire format.
enum class TrashVerb : uint8_t { kList, kRestore, kEmpty };

// Which entries a step is about. Times are nanoseconds since 1970, by the clock of the MDT.
struct TrashFilter {
  uint64_t removal = 0;                        // 0: any
  uint64_t sinceNs = 0, untilNs = UINT64_MAX;  // both are included

  bool matches(uint64_t id, uint64_t timeNs) const {
    return (removal == 0 || removal == id) && timeNs >= sinceNs && timeNs <= untilNs;
  }
};

// Paths are relative to the step's anchor, a directory. Single slashes separate their names, and
// none is "." or "..". The empty path is the anchor.
struct TrashRequest {
  std::string path;  // the entry of this path and all below it, whether or not it exists now
  std::string to;    // kRestore: the path that it gets, in a directory that exists; empty: its own
  TrashFilter filter;
  // The levels of existing directories to look into. 1: only the one at `path`.
  uint16_t depthMax = kAnyTrashDepth;
  bool listsEntries = false;  // kList: a line for each entry, and not for each removal
  std::string cursor;         // empty at first, and then that of the last page
};

struct TrashCounts {
  uint64_t files = 0;  // all but directories
  uint64_t directories = 0;
  uint64_t bytes = 0;  // the sizes of the files

  TrashCounts& operator+=(const TrashCounts& more) {
    files += more.files;
    directories += more.directories;
    bytes += more.bytes;
    return *this;
  }
};

// What a page has found of one removal, or one entry. All counts are 0 for a directory that has
// been restored already.
struct TrashLine {
  uint64_t removal = 0;
  uint32_t uid = 0;  // who removed it
  std::string node;
  uint64_t firstNs = 0, lastNs = 0;
  TrashCounts counts;
  std::string path;  // the longest one that leads to all of these entries
  uint8_t type = 0;  // DT_*, if `path` is one of these entries; otherwise 0

  // Adds other entries of the same removal.
  void merge(const TrashLine& more);
};

// What a step could not do, or what its caller should know.
struct TrashNotice {
  enum Kind : uint8_t {
    kExpired,       // the trash no longer has this file, or some entries of this directory
    kIncomplete,    // `number` entries of this directory were too new to be kept, or are purged
    kBypassed,      // this directory was opted out, so its entries were never kept
    kExists,        // another file has the name
    kBeingWritten,  // a process still has the removed file open for writing
    kLost,          // its data was on an OST that is lost
    kRefused,       // `number` is the errno
    // kEmpty has removed the entry, but the data remains:
    kStillShared,  // a snapshot or a clone has it
    kStillLinked,  // it has another name, also in the trash, or is open
  };
  Kind kind = kExpired;
  std::string path;  // where it was
  uint64_t number = 0;
};

struct TrashPage {
  std::string cursor;    // empty: the walk is complete
  uint64_t visited = 0;  // directories and entries that it has looked at
  TrashCounts done;      // restored or purged. It lacks lost replies and failed commands.
  std::vector<TrashLine> lines;
  std::vector<TrashNotice> notices;
};

bool isValidTrashPath(std::string_view path);

// The decoders return nothing for a malformed message, or one that exceeds a limit.
std::string encodeTrashRequest(const TrashRequest& request);
std::optional<TrashRequest> decodeTrashRequest(std::string_view bytes);
std::string encodeTrashPage(const TrashPage& page);
std::optional<TrashPage> decodeTrashPage(std::string_view bytes);

}  // namespace trainfs
