// Compares two trees, and makes one like the other. The functions throw Failure.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "snapshot/entries.h"

namespace trainfs::tfs {

enum class Difference : char { kAdded = '+', kRemoved = '-', kModified = 'M' };

// Reports what `after` has changed. The times of directories do not count.
void compareTrees(const Folder& before, const Folder& after,
                  const std::function<void(Difference, const std::string& path)>& report,
                  const std::string& path = "");

// Moves what differs from a temporary tree into the entry `name` of `into`. `removesOthers`:
// entries that only the latter has go. Returns the number of entries that it has replaced, added or
// removed.
uint64_t mergeEntry(const Folder& from, const std::string& fromName, const Folder& into,
                    const std::string& name, bool removesOthers);

}  // namespace trainfs::tfs
