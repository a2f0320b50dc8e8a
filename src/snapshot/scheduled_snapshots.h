// The snapshots that a schedule makes of one directory (docs/design/manager.md). The caller is an
// administrator, and has the lock of the schedule. The functions throw Failure.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <utility>

#include "snapshot/tree_clone.h"

namespace trainfs::tfs {

// Removes what runs that were killed have left unfinished.
void removeScheduleRemains(const Folder& directory);

// False if the directory equals the newest scheduled snapshot, or has become empty.
bool needsScheduledSnapshot(const Folder& directory);

// Returns its name, and what it has.
std::pair<std::string, CloneTotals> createScheduledSnapshot(const Folder& directory,
                                                            uint64_t nowSeconds);

// Deletes the oldest scheduled snapshot before the last `keep`, and returns its name. It leaves
// those that are mounted to a later run, and adds them to `mounted`.
std::optional<std::string> expireScheduledSnapshot(const Folder& directory, uint64_t keep,
                                                   std::map<std::string, SnapshotMounts>& mounted);

}  // namespace trainfs::tfs
