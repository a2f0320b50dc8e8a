// Clones a tree, and repeats what has changed meanwhile until it equals the source at one instant
// (docs/design/snapshots.md). The functions throw Failure.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "snapshot/entry_clone.h"

namespace trainfs::tfs {

struct CloneOptions {
  bool seal = false;
  // With `seal`: only the top directory is still unsealed and private, and can get its name.
  std::function<void()> beforeLastSeal = nullptr;
  bool perFile = false;           // a tree that never rests is no failure
  ino_t skippedInode = 0;         // a directory above the target, which may be inside the source
  LinkedClones* links = nullptr;  // for hard links to files outside the tree; the caller's
};

struct CloneTotals {
  uint64_t files = 0, bytes = 0;
  bool isConsistent = false;
  uint8_t released = 0;  // TreeReleased
};

// For the user. `note` gets a fact, and `warn` a risk.
void reportReleasedFiles(const CloneTotals& totals, const Warn& note, const Warn& warn);

// `target` is empty, and comes from Folder::makePrivate().
CloneTotals cloneTree(const Folder& source, const Folder& target, const CloneOptions& options);

// Clones a file or tree to a new entry of a directory that only the caller can enter.
CloneTotals cloneEntry(const Folder& from, const std::string& name, const Folder& to,
                       const std::string& newName, bool perFile);

}  // namespace trainfs::tfs
