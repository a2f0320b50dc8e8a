// The two commands around an upload. They change only the origin, so no flag or seal forbids them.
// See docs/design/buckets.md.
#include "mds/state/namespace/buckets/key_index.h"
#include "mds/state/namespace/buckets/origins.h"
#include "mds/state/namespace/clones.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/ops/op_run.h"

namespace trainfs::mds {

// An origin with an object stays until the commit, even if it has another key: the file may be
// released, and the upload may fail.
Result<Outcome> run(const BeginExportOp& op, const Command& /*command*/, Txn& txn) {
  if (featureLevels(txn).level < kLevelBuckets) return Errno(EOPNOTSUPP);
  const auto file = loadInode(txn, op.inode);
  if (!file) return file.error();
  const Origin planned{.bucket = op.bucket, .key = op.key};
  if (!file->isRegular() || op.attempt == 0 || !isValid(planned)) return Errno(EINVAL);
  if (isChanging(txn, op.inode)) return Errno(EBUSY);
  auto record = findOrigin(txn, op.inode).value_or(OriginRecord{});
  if (record.origin.etag.empty()) {
    if (isReleased(*file)) return Errno(EIO);  // its origin is corrupt
    record.origin = planned;
    record.dirty = true;
  }

  if (record.exportId == 0) record.exportId = op.attempt;
  record.attempt = op.attempt;
  putOrigin(txn, op.inode, record);
  noteExportBegun(txn, planned, record.exportId);
  return Outcome{.inode = op.inode, .value = record.exportId};
}

Result<Outcome> run(const CommitExportOp& op, const Command& /*command*/, Txn& txn) {
  const auto file = findInode(txn, op.inode);
  auto record = findOrigin(txn, op.inode);
  if (!file || !record) {  // The next file of that name may overwrite the object.
    noteExported(txn, op.origin, op.exportId);
    return Outcome{.error = ESTALE};
  }
  if (!isValid(op.origin) || op.origin.etag.empty()) return Errno(EINVAL);
  if (op.exportId == 0 || op.exportId != record->exportId) {
    const bool isRepeated = record->exported && record->origin == op.origin;
    return isRepeated ? Result<Outcome>(Outcome{.inode = op.inode}) : Errno(ESTALE);
  }
  const bool hasSameSize = op.origin.sizeBytes == file->attributes.sizeBytes;
  if (!hasSameSize && isReleased(*file)) return Errno(EINVAL);

  if (record->origin != op.origin) record->pinnedUntilSeconds = 0;
  record->origin = op.origin;
  record->exported = true;
  if (op.attempt != 0 && op.attempt == record->attempt) {
    record->dirty = !hasSameSize;
    record->exportId = record->attempt = 0;
  } else {
    // A later export may be in flight, so the ID stays. Only the branch above makes a file clean:
    // one that is clean here has not changed since it got the ID, and equals each upload with that
    // ID.
    record->dirty = record->dirty || !hasSameSize;
  }
  putOrigin(txn, op.inode, *record);
  noteExported(txn, op.origin, op.exportId);
  return Outcome{.inode = op.inode};
}

}  // namespace trainfs::mds
