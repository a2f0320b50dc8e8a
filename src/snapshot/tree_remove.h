// Removes trees: in pages at the MDS where it can, and otherwise entry by entry. It enters neither
// another file system nor the snapshots of a directory.
#pragma once

#include <functional>
#include <string>

#include "snapshot/entries.h"

namespace trainfs::tfs {

// Removes an entry and all below it, if it exists, with the caller's permissions. It reports each
// entry that it cannot remove and goes on, or without `report` throws that Failure.
void removeTree(const Folder& parent, const std::string& name,
                const std::function<void(const Failure&)>& report = nullptr);

// The same for a snapshot or a tree that a command has made. Neither seals nor the modes of the
// caller's own directories stop it. Throws Failure.
void discardTree(const Folder& parent, const std::string& name);

}  // namespace trainfs::tfs
