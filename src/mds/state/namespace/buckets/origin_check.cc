#include "mds/state/namespace/buckets/origin_check.h"

#include "mds/state/model/seals.h"
#include "mds/state/namespace/buckets/origins.h"
#include "mds/state/namespace/clones.h"
#include "mds/state/namespace/inodes.h"

namespace trainfs::mds {
namespace {

bool namesObjectOf(const Origin& origin, const InodeRecord& file) {
  return !origin.etag.empty() && origin.sizeBytes == file.attributes.sizeBytes;
}

}  // namespace

const char* problemOfOrigin(const View& view, InodeId file) {
  const auto inode = findInode(view, file);
  if (!inode || !inode->isRegular()) return "origin belongs to a missing or non-regular file";
  const auto record = findOrigin(view, file);
  const bool isIntact = record && isValid(record->origin);
  if (isReleased(*inode)) {
    if (!isIntact || !namesObjectOf(record->origin, *inode))
      return "released file has a corrupt origin (remove it, and run `tfs bucket refresh`)";
    return record->dirty ? "released file is marked as dirty" : nullptr;
  }
  if (!isIntact) return "corrupt origin";
  const bool mayDiffer = !namesObjectOf(record->origin, *inode) ||
                         (!isSealed(inode->attributes) && isChanging(view, file));
  return mayDiffer && !record->dirty ? "file may differ from its origin, but is clean" : nullptr;
}

void mendOrigin(Txn& txn, InodeId file) {
  if (problemOfOrigin(txn, file) == nullptr) return;
  const auto inode = findInode(txn, file);
  auto record = findOrigin(txn, file);
  const bool isFile = inode && inode->isRegular();
  if (isFile && record && isValid(record->origin)) {
    record->dirty = !isReleased(*inode);
    putOrigin(txn, file, *record);
  } else if (!isFile || !isReleased(*inode)) {
    eraseOrigin(txn, file);
  }
}

bool isIntactBucketLink(std::string_view key, std::string_view value) {
  const auto link = decodeBucketLink(value);
  return link && bucketLinkKey(link->bucket) == key && link->directory != kNoInode;
}

}  // namespace trainfs::mds
