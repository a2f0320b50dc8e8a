#include "mds/state/namespace/buckets/imports.h"

#include "mds/state/model/seals.h"
#include "mds/state/namespace/buckets/origins.h"
#include "mds/state/namespace/clones.h"
#include "mds/state/namespace/directory.h"
#include "mds/state/namespace/inodes.h"

namespace trainfs::mds {

ImportTarget importTarget(const View& view, const InodeRecord& directory, std::string_view name,
                          const Origin& origin) {
  const auto entry = findEntry(view, directory, name);
  if (!entry) return {};
  const InodeId inode = entry->record.inode;
  const auto record = findOrigin(view, inode);
  if (!record || record->origin.bucket != origin.bucket || record->origin.key != origin.key)
    return {ImportTarget::kTaken, inode};
  if (record->origin == origin) return {ImportTarget::kCurrent, inode};
  // A released file is clean while its writer waits for the restore.
  const bool isClean = !record->dirty && !isChanging(view, inode);
  return {isClean ? ImportTarget::kOutdated : ImportTarget::kTaken, inode};
}

Status mayRemoveImported(const View& view, const InodeRecord& file, const Origin& origin,
                         bool onlyReleased) {
  const InodeId inode = file.attributes.inode;
  const auto record = findOrigin(view, inode);
  if (!file.isRegular() || !record || record->origin != origin) return Errno(ESTALE);
  if (isSealed(file.attributes)) return Errno(EROFS);
  if (isChanging(view, inode)) return Errno(EBUSY);
  if (onlyReleased) return isReleased(file) ? Status(Done{}) : Errno(ESTALE);
  // A user who has made a hard link means to keep the file.
  if (record->dirty || file.attributes.links > 1) return Errno(EBUSY);
  return Done{};
}

std::vector<BucketLink> bucketLinks(const View& view) {
  std::vector<BucketLink> links;
  view.forEach(kBucketLinksPrefix, [&](std::string_view /*key*/, std::string_view value) {
    if (auto link = decodeBucketLink(value)) links.push_back(*std::move(link));
  });
  return links;
}

}  // namespace trainfs::mds
