#include "mds/state/namespace/buckets/origins.h"

#include "mds/state/namespace/buckets/key_index.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/namespace.h"
#include "striping/layout_record.h"

namespace trainfs::mds {

bool hasSafeBuckets(const View& view) {
  return featureLevels(view).level >= kLevelSafeBuckets;
}

std::optional<OriginRecord> findOrigin(const View& view, InodeId file) {
  const auto bytes = view.get(originKey(file));
  return bytes ? decodeOrigin(*bytes) : std::nullopt;
}

void putOrigin(Txn& txn, InodeId file, const OriginRecord& record) {
  const auto old = findOrigin(txn, file);
  if (old && (old->origin.bucket != record.origin.bucket || old->origin.key != record.origin.key))
    removeFileOfKey(txn, file, *old);
  addFileOfKey(txn, file, record);
  txn.put(originKey(file), encodeOrigin(record));
}

void eraseOrigin(Txn& txn, InodeId file) {
  if (const auto record = findOrigin(txn, file)) removeFileOfKey(txn, file, *record);
  txn.erase(originKey(file));
}

bool isReleased(const InodeRecord& record) {
  return striping::isReleasedRecord(record.layout);
}

void markDirty(Txn& txn, InodeId file) {
  auto record = findOrigin(txn, file);
  if (!record || (record->dirty && record->attempt == 0 && record->cleanLayout == 0)) return;
  const auto inode = findIntactInode(txn, file);
  record->dirty = !inode || !isReleased(*inode);
  record->attempt = record->cleanLayout = 0;
  putOrigin(txn, file, *record);
}

void copyOrigin(Txn& txn, InodeId source, InodeId clone) {
  auto record = findOrigin(txn, source);
  if (!record) return;
  record->exportId = record->attempt = record->cleanLayout = 0;
  record->hadData = false;
  putOrigin(txn, clone, *record);
}

// The export ID stays, because the object may be from an upload of the old file that lost its
// commit.
void inheritOrigin(Txn& txn, const InodeRecord& replaced, const InodeRecord& moved) {
  if (!replaced.isRegular() || !moved.isRegular() || isReleased(moved)) return;
  auto record = findOrigin(txn, replaced.attributes.inode);
  if (!record || findOrigin(txn, moved.attributes.inode)) return;
  record->dirty = true;
  record->attempt = record->cleanLayout = 0;
  putOrigin(txn, moved.attributes.inode, *record);
}

bool haveSameOrigin(const View& view, InodeId one, InodeId other) {
  const auto first = findOrigin(view, one);
  if (!first || first->dirty) return false;
  const auto second = findOrigin(view, other);
  return second && !second->dirty && haveSameBytes(first->origin, second->origin);
}

bool isOriginSafe(const OriginRecord& record, bool sealed) {
  return !record.origin.version.empty() || (!record.isKept() && !sealed);
}

}  // namespace trainfs::mds
