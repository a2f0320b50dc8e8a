// The operations on the snapshots of a directory, and clones (docs/design/snapshots.md). The
// functions throw Failure.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "snapshot/snapshot_directory.h"
#include "snapshot/tree_clone.h"
#include "trainfs/types.h"

namespace trainfs::tfs {

struct ListedSnapshot {
  std::string name;
  bool isComplete = false;
  bool isAdministrators = false;  // root has made it, on a mount without a restricted key
};

// A snapshot has a name with `workPrefix` while it is being made or deleted. That begins with
// kUnfinishedPrefix.
CloneTotals createSnapshot(const Folder& directory, const std::string& name, bool perFile,
                           const std::string& workPrefix = kUnfinishedPrefix);
std::multimap<Time, ListedSnapshot> listSnapshots(const Folder& directory);  // by creation time
Folder openSnapshot(const Folder& directory, const std::string& name);
void deleteSnapshots(const Folder& directory, const std::vector<std::string>& names,
                     const std::string& workPrefix = kUnfinishedPrefix);
// Restores the `wanted` paths, which are relative to the directory, or else all of it. Returns the
// number of entries that it has changed.
uint64_t restoreSnapshot(const Folder& directory, const std::string& name,
                         const std::vector<std::string>& wanted, bool removesOthers,
                         const Warn& warn);

// If the target is a directory, the clone is made in it. Nothing is overwritten.
CloneTotals clonePath(const std::string& sourceText, const std::string& targetText, bool perFile);

}  // namespace trainfs::tfs
