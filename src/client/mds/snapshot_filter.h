// Removes kSnapshotsName from the pages of an MDS that is too old to do so. Pure.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string_view>

#include "client/mds/mds_client.h"
#include "trainfs/protocol/changes.h"
#include "trainfs/protocol/packed_names.h"

namespace trainfs::client {

inline bool listsSnapshotsName(const DirPage& page) {
  for (std::string_view names = page.names; const auto packed = unpack(names);)
    if (packed->name == kSnapshotsName) return true;
  return std::ranges::any_of(page.entries,
                             [](const DirEntry& entry) { return entry.name == kSnapshotsName; });
}

// If the page becomes empty before the end, the listing continues after its `next`.
inline void dropSnapshotsName(DirPage& page) {
  uint64_t cookie = 0;
  for (std::string_view rest = page.names; const auto packed = unpack(rest);) {
    if (packed->name != kSnapshotsName) continue;
    cookie = packed->cookie;
    const size_t bytes = kPackedHeadBytes + packed->name.size() + 1;
    page.names.erase(page.names.size() - rest.size() - bytes, bytes);
    break;
  }
  const auto found = std::ranges::find_if(
      page.entries, [](const DirEntry& entry) { return entry.name == kSnapshotsName; });
  if (found != page.entries.end()) {
    cookie = found->cookie;
    page.entries.erase(found);
  }
  if (page.isEmpty() && !page.end) page.next = cookie;
}

}  // namespace trainfs::client
