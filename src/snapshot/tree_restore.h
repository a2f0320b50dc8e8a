// Puts back what a directory has lost since a snapshot, and touches nothing else. Throws Failure.
#pragma once

#include <string>
#include <vector>

#include "snapshot/entries.h"

namespace trainfs::tfs {

// `paths` are relative to both, and "." means all. `removesOthers`: entries that only `directory`
// has go. Returns the number of entries that it has replaced, added or removed. `warn` announces
// each download from a bucket.
uint64_t restoreTree(const Folder& snapshot, const Folder& directory,
                     const std::vector<std::string>& paths, bool removesOthers, const Warn& warn);

}  // namespace trainfs::tfs
