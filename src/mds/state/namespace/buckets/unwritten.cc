#include "mds/state/namespace/buckets/unwritten.h"

#include <xxhash.h>

#include "mds/state/model/keys.h"
#include "mds/state/namespace/buckets/origins.h"
#include "mds/state/namespace/clones.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/shares.h"
#include "striping/layout.h"
#include "striping/layout_record.h"

namespace trainfs::mds {
namespace {

// 0: a client can write to an object of this layout.
uint64_t hashOfUnwritableLayout(const InodeRecord& file) {
  const auto layout = striping::decodeLayout(file.layout);
  if (!layout || (!layout->isShared() && striping::anyInstantiated(*layout))) return 0;
  return XXH3_64bits(file.layout.data(), file.layout.size()) | 1U;
}

}  // namespace

void guardCleanObjects(Txn& txn, InodeId file) {
  const auto record = findOrigin(txn, file);
  if (!record || record->dirty || !hasSafeBuckets(txn)) return;
  auto inode = findIntactInode(txn, file);
  if (!inode || isChanging(txn, file) || txn.get(moveKey(file))) return;
  auto layout = striping::decodeLayout(inode->layout);
  if (!layout || layout->isShared() || !striping::anyExists(*layout) ||
      !mayShare(txn, file, *layout))
    return;
  ++layout->sharing;
  inode->layout = striping::encodeLayout(*layout);
  putInode(txn, *inode);
  addHolder(txn, file, *layout);
}

void noteWriter(Txn& txn, InodeId file) {
  auto record = findOrigin(txn, file);
  if (!record || record->cleanLayout != 0) return;
  if (record->dirty || !hasSafeBuckets(txn)) return markDirty(txn, file);
  const auto inode = findIntactInode(txn, file);
  if (!inode || isReleased(*inode)) return markDirty(txn, file);
  record->dirty = true;
  record->attempt = 0;
  record->cleanLayout = hashOfUnwritableLayout(*inode);
  putOrigin(txn, file, *record);
}

void noteWrite(Txn& txn, InodeId file) {
  if (const auto record = findOrigin(txn, file); record && record->cleanLayout != 0)
    markDirty(txn, file);
}

void noteWriterGone(Txn& txn, InodeId file) {
  auto record = findOrigin(txn, file);
  if (!record || record->cleanLayout == 0 || isChanging(txn, file)) return;
  const auto inode = findIntactInode(txn, file);
  record->dirty = !inode || inode->attributes.sizeBytes != record->origin.sizeBytes ||
                  hashOfUnwritableLayout(*inode) != record->cleanLayout;
  record->cleanLayout = 0;
  putOrigin(txn, file, *record);
}

}  // namespace trainfs::mds
