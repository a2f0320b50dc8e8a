// What the records beside an inode's own say of it. For who checks a store, and who mends it.
#pragma once

#include <cstdint>

#include "mds/state/model/records.h"
#include "mds/state/store/store.h"

namespace trainfs::mds {

// By the names that the inode is known to have, and, of a directory, by what is in it.
uint32_t countLinks(const View& view, const InodeRecord& record);

struct PresentXattrs {
  uint8_t acls = 0;    // as Attributes::acls
  uint8_t others = 0;  // AbsentXattr bits of what is there
};
PresentXattrs presentXattrs(const View& view, InodeId inode);

// A garbage record's key: objects that the inode has.
bool isGarbageInUse(const View& view, std::string_view key);

// Whether the MDT can have so many bytes of its data.
bool mayHaveOnMdt(const InodeRecord& record, size_t bytes);

// Of a directory that has a name, not of the root.
bool isBelowRoot(const View& view, const InodeRecord& directory);

}  // namespace trainfs::mds
