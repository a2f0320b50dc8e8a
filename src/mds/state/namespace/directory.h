// Entries of one directory: find, add, replace, remove. Does not touch inodes.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "mds/state/model/keys.h"
#include "mds/state/model/records.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/store/store.h"
#include "trainfs/result.h"

namespace trainfs::mds {

// Names that can be an entry's: EINVAL for "", ".", ".." and those with '/' or NUL, ENAMETOOLONG.
Status checkName(std::string_view name);

struct Entry {
  std::string key;
  EntryRecord record;
};
std::optional<Entry> findEntry(const View& view, const InodeRecord& directory,
                               std::string_view name);

// The MDT that would have an entry at that place, as far as this one knows the directory.
uint16_t mdtOf(const View& view, const NamePlace& at);

std::optional<Entry> entryAt(const View& view, const NamePlace& at);
bool isNamedAt(const View& view, const NamePlace& at, InodeId inode);

bool isEmpty(const View& view, InodeId directory);

// Where a name that is not there would go: the first free place for its hash. ENOSPC: kOrdinalsMax
// names of the same hash.
Result<std::string> freeEntryKey(const View& view, const InodeRecord& directory,
                                 std::string_view name);
// The same if the name may exist: EEXIST.
Result<std::string> newEntryKey(const View& view, const InodeRecord& directory,
                                std::string_view name);

EntryRecord entryFor(const InodeRecord& inode);

}  // namespace trainfs::mds
