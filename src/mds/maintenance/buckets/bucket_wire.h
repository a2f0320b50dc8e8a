// Origins, files and links as buckets.capnp has them. The decoders check no limits.
#pragma once

#include <cstdint>
#include <optional>

#include "buckets.capnp.h"
#include "mds/state/model/origin_record.h"
#include "mds/state/store/store.h"

namespace trainfs::mds {

// See File in buckets.capnp.
struct BucketFile {
  InodeId inode;
  std::optional<OriginRecord> record;
  bool released = false, sealed = false;
  uint64_t sizeBytes = 0;
  int64_t usedSeconds = 0;
  uint32_t generation = 0;
};
// Nothing unless it is a regular file. Any thread may call it.
std::optional<BucketFile> findBucketFile(const View& view, InodeId inode);

Origin decodeBucketOrigin(rpc::bucket::Origin::Reader in);
void encode(const Origin& origin, rpc::bucket::Origin::Builder out);
void encode(const BucketFile& file, rpc::bucket::File::Builder out);
void encode(const BucketLink& link, rpc::bucket::Link::Builder out);

}  // namespace trainfs::mds
