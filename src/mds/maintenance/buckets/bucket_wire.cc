#include "mds/maintenance/buckets/bucket_wire.h"

#include <algorithm>

#include "mds/replica/net/wire.h"
#include "mds/state/model/seals.h"
#include "mds/state/namespace/access_time_table.h"
#include "mds/state/namespace/buckets/origins.h"
#include "mds/state/namespace/inodes.h"

namespace trainfs::mds {

std::optional<BucketFile> findBucketFile(const View& view, InodeId inode) {
  const auto stored = findInode(view, inode);
  if (!stored || !stored->isRegular()) return std::nullopt;
  const auto layout = decodeLayoutOf(*stored);
  BucketFile file{.inode = inode,
                  .record = findOrigin(view, inode),
                  .released = layout.released,
                  .sealed = isSealed(stored->attributes),
                  .sizeBytes = stored->attributes.sizeBytes,
                  .usedSeconds = withAccessTime(view, stored->attributes).atime.seconds,
                  .generation = layout.generation};
  if (file.record) file.usedSeconds = std::max(file.usedSeconds, file.record->restoredSeconds);
  return file;
}

Origin decodeBucketOrigin(rpc::bucket::Origin::Reader in) {
  return {.bucket = std::string(text(in.getBucket())),
          .key = std::string(text(in.getKey())),
          .version = std::string(text(in.getVersion())),
          .etag = std::string(text(in.getEtag())),
          .sizeBytes = in.getSizeBytes()};
}

void encode(const Origin& origin, rpc::bucket::Origin::Builder out) {
  out.setBucket(origin.bucket);
  out.setKey(origin.key);
  out.setVersion(origin.version);
  out.setEtag(origin.etag);
  out.setSizeBytes(origin.sizeBytes);
}

void encode(const BucketFile& file, rpc::bucket::File::Builder out) {
  out.setInode(file.inode.value);
  out.setReleased(file.released);
  out.setSealed(file.sealed);
  out.setSizeBytes(file.sizeBytes);
  out.setUsedSeconds(file.usedSeconds);
  out.setGeneration(file.generation);
  if (!file.record) return;
  encode(file.record->origin, out.initOrigin());
  out.setDirty(file.record->dirty);
  out.setExported(file.record->exported);
  out.setKept(file.record->isKept());
}

void encode(const BucketLink& link, rpc::bucket::Link::Builder out) {
  out.setBucket(link.bucket);
  out.setDirectory(link.directory.value);
  out.setSource(link.source);
  out.setEndpoint(link.endpoint);
  out.setVersioned(link.versioned);
  out.setRefreshedSeconds(link.refreshedSeconds);
  out.setConflicts(link.conflicts);
  out.setSkipped(link.skipped);
}

}  // namespace trainfs::mds
