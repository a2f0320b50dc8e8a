// A release: a clean file gives up its data, which its bucket has too. No flag or seal forbids it,
// because the contents stay the same. The leader has recalled the file. See docs/design/buckets.md.
#include "mds/state/model/keys.h"
#include "mds/state/model/seals.h"
#include "mds/state/namespace/buckets/origins.h"
#include "mds/state/namespace/clones.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/moves.h"
#include "mds/state/namespace/shares.h"
#include "mds/state/ops/op_run.h"
#include "striping/layout.h"
#include "striping/layout_record.h"

namespace trainfs::mds {

Result<Outcome> run(const ReleaseDataOp& op, const Command& command, Txn& txn) {
  auto file = findInode(txn, op.inode);
  auto record = findOrigin(txn, op.inode);
  if (!file || !file->isRegular() || !record || record->origin != op.origin) return Errno(ESTALE);
  if (isReleased(*file)) return Outcome{.inode = op.inode};
  if (record->dirty || file->attributes.sizeBytes != op.origin.sizeBytes ||
      isChanging(txn, op.inode) || txn.get(moveKey(op.inode)))
    return Errno(EBUSY);
  if (op.origin.sizeBytes == 0) return Outcome{.inode = op.inode};
  const bool sealed = isSealed(file->attributes), isGuarded = hasSafeBuckets(txn);
  if (!isOriginSafe(*record, sealed)) return Errno(ENOTSUP);
  if (isGuarded && (((record->isKept() || sealed) && !op.isCurrent) ||
                    record->pinnedUntilSeconds > command.now.seconds))
    return Errno(EBUSY);
  const auto old = decodeLayoutOf(*file);
  auto layout = striping::shapeOf(old);
  layout.released = true;
  layout.generation = nextGeneration(txn, op.inode, old.generation);
  if (layout.generation == 0) return Errno(EOVERFLOW);

  // The last recovery checkpoint may know an exported or adopted file without its origin, and so
  // needs the objects. It knows the origin of any other file, whose space must be free at once.
  if (record->exported || (isGuarded && record->restoredSeconds == 0))
    putReplaced(txn, op.inode, old, command.now);
  else
    putGarbage(txn, op.inode, old);
  txn.erase(dataKey(op.inode));
  file->layout = striping::encodeLayout(layout);
  putInode(txn, *file);
  if (isGuarded) {
    record->hadData = sealed;
    putOrigin(txn, op.inode, *record);
  }
  return Outcome{.inode = op.inode};
}

}  // namespace trainfs::mds
