// Commands that change only the origin of a file, and move no data. See docs/design/buckets.md.
#include "mds/state/namespace/buckets/origins.h"
#include "mds/state/namespace/clones.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/ops/op_run.h"

namespace trainfs::mds {
namespace {

// An origin without an object lets markDirty() cancel the attempt.
Result<Outcome> beginAdoption(const AdoptOp& op, const InodeRecord& file, Txn& txn) {
  const auto record = findOrigin(txn, op.inode).value_or(OriginRecord{});
  if (!record.origin.etag.empty() || record.exportId != 0 || isReleased(file) ||
      isChanging(txn, op.inode))
    return Errno(EBUSY);
  const Origin planned{.bucket = op.origin.bucket, .key = op.origin.key};
  putOrigin(txn, op.inode, {.origin = planned, .dirty = true, .attempt = op.attempt});
  return Outcome{.inode = op.inode};
}

}  // namespace

Result<Outcome> run(const UpdateVersionsOp& op, const Command& /*command*/, Txn& txn) {
  for (const auto& update : op.files) {
    auto record = findOrigin(txn, update.inode);
    if (!record || record->origin != update.origin) continue;
    if (update.version.empty() && record->isKept()) continue;
    record->origin.version = update.version;
    putOrigin(txn, update.inode, *record);
  }
  return Outcome{};
}

Result<Outcome> run(const PinOriginsOp& op, const Command& command, Txn& txn) {
  for (const InodeId inode : op.files) {
    auto record = findOrigin(txn, inode);
    if (!record || !mayBeSameVersion(record->origin, op.origin)) continue;
    record->kept = true;
    record->pinnedUntilSeconds = command.now.seconds + kOriginPinSeconds;
    putOrigin(txn, inode, *record);
  }
  return Outcome{};
}

Result<Outcome> run(const AdoptOp& op, const Command& /*command*/, Txn& txn) {
  const auto file = loadInode(txn, op.inode);
  if (!file) return file.error();
  if (!file->isRegular() || op.attempt == 0 || !isValid(op.origin) || op.origin.etag.empty())
    return Errno(EINVAL);
  if (op.begins) return beginAdoption(op, *file, txn);
  const auto record = findOrigin(txn, op.inode);
  if (!record) return Errno(ECANCELED);
  if (op.isEqual && record->attempt == op.attempt && !isReleased(*file) &&
      file->attributes.sizeBytes == op.origin.sizeBytes) {
    // An import gives a file the mtime of its object, and a backup preserves that.
    const bool wasImported = file->attributes.mtime == Time{.seconds = op.mtimeSeconds};
    putOrigin(txn, op.inode, {.origin = op.origin, .kept = record->isKept() || !wasImported});
    return Outcome{.inode = op.inode};
  }
  if (!record->dirty && record->origin == op.origin) return Outcome{.inode = op.inode};  // repeated
  if (record->origin.etag.empty() && record->exportId == 0) eraseOrigin(txn, op.inode);
  return Outcome{.error = ECANCELED, .inode = op.inode};
}

}  // namespace trainfs::mds
