// Gives restored entries their projects and chattr flags.
#pragma once

#include <vector>

#include "backup/plan/merged_tree.h"
#include "snapshot/entries.h"

namespace trainfs::tfs {

// `isPresent` is by NodeId. Call it last, because an immutable entry accepts no other change. It
// goes on after an error, and returns a summary of all.
Failure applyProjectsAndFlags(const backup::MergedTree& tree, const std::vector<bool>& isPresent,
                              const Folder& target, const Warn& warn);

}  // namespace trainfs::tfs
