// One page of the files that have an origin in a bucket. Any thread may call it.
#pragma once

#include <string_view>
#include <vector>

#include "mds/maintenance/buckets/bucket_wire.h"

namespace trainfs::mds {

inline constexpr size_t kOriginsPerPageMax = 1024, kOriginPageBytesMax = 512 * kKiB;

struct OriginPage {
  std::vector<BucketFile> files;  // each has a record
  InodeId next;                   // `after` of the next page; kNoInode: this is the last
};
OriginPage scanOrigins(const View& view, std::string_view bucket, InodeId after);

// The files whose origin is that version, from kLevelSafeBuckets on.
OriginPage scanVersion(const View& view, const Origin& origin, InodeId after);

// Sets `totals`, `next`, and the `files` that `list` selects.
void encode(const OriginPage& page, rpc::bucket::ScanList list, rpc::bucket::Reply::Builder out);

}  // namespace trainfs::mds
