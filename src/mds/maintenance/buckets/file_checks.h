// What the leader checks about a file before it queues a task or logs a command. The commands check
// it again. These read only their view.
#pragma once

#include <string_view>

#include "mds/maintenance/buckets/bucket_wire.h"
#include "mds/state/settings/cluster_config.h"

namespace trainfs::mds {

inline constexpr const char* kOriginIsMissing =
    "the file is released, but its origin is missing or corrupt; run tfs fsck";

inline bool isBucketNameSized(std::string_view name) {
  return !name.empty() && name.size() <= kBucketNameBytesMax;
}

// EBUSY: a client writes or truncates the file.
Refusal checkUnwritten(const View& view, InodeId file);
// ENODATA, EBUSY or ENOTSUP, as in buckets.capnp.
Refusal checkReleasable(const View& view, const BucketFile& file);

// For Readers::prefetch().
void touchBucketFile(const View& view, InodeId file);

}  // namespace trainfs::mds
