// The one rule that says whether a cache may store or serve a file's data. All data caches of the
// client use it; docs/design/caching.md, "The stack of data caches", explains it.
#pragma once

#include <optional>

#include "client/cache/coherence.h"
#include "client/cache/inode.h"

namespace trainfs::client {

// A cache notes the version before it requests data, and serves that data only while this returns
// the same version. Nothing: the data may be changing.
inline std::optional<DataVersion> cacheableVersion(const InodeState& inode,
                                                   const Coherence& coherence)
    REQUIRES(inode.mutex) {
  // An exclusive operation has changed the version by the time that it ends.
  if (!inode.isCached() || inode.overtaken() || inode.cutUnknown || !inode.access->admitsShared() ||
      !coherence.mayCache())
    return std::nullopt;
  return inode.dataVersion();
}

}  // namespace trainfs::client
