// Clones a tree, and repeats what has changed meanwhile until it equals the source at one instant
// (docs/design/snapshots.md). The functions throw Failure.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "snapshot/entry_clone.h"

namespace trainfs::tfs {

// Equal stamps mean that the inode has not changed.
struct Stamp {
  uint64_t inode = 0, sizeBytes = 0;
  uint32_t mode = 0;
  std::pair<int64_t, int64_t> mtime, ctime;
  friend bool operator==(const Stamp&, const Stamp&) = default;
};

struct CloneOptions {
  bool seal = false;
  // With `seal`: only the top directory is still unsealed and private, and can get its name.
  std::function<void()> beforeLastSeal = nullptr;
  bool perFile = false;           // a tree that never rests is no failure
  ino_t skippedInode = 0;         // a directory above the target, which may be inside the source
  LinkedClones* links = nullptr;  // for hard links to files outside the tree; the caller's
  enum class Choice : uint8_t { kTake, kOnlyBelow, kSkip };
  // With either of these two, the tree is cloned entry by entry, and not in pages at the MDS.
  // Paths are relative to the source. A directory is also taken if something below it is.
  std::function<Choice(const std::string& path)> choose = nullptr;
  // Called at the end, for each entry and the top, with the stamp of its source.
  std::function<void(const std::string& path, const Folder& in, const std::string& name,
                     const Stamp& source)>
      visit = nullptr;
};

struct CloneTotals {
  uint64_t files = 0, bytes = 0;
  bool isConsistent = false;
};

// `target` is empty, and comes from Folder::makePrivate().
CloneTotals cloneTree(const Folder& source, const Folder& target, const CloneOptions& options);

// Clones a file or tree to a new entry of a directory that only the caller can enter.
CloneTotals cloneEntry(const Folder& from, const std::string& name, const Folder& to,
                       const std::string& newName, bool perFile);

}  // namespace trainfs::tfs
