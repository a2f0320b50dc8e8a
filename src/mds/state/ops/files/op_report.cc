// What a writer tells when it syncs, closes or is recalled: size, times, which objects exist now.
// A size that somebody else has set since is not undone: then the file gets the mark of the MDS
// itself, and its size is asked of the OSTs, as after a writer that died.
#include <algorithm>

#include "mds/state/accounting/changelog.h"
#include "mds/state/accounting/quota.h"
#include "mds/state/model/keys.h"
#include "mds/state/namespace/buckets/origins.h"
#include "mds/state/namespace/buckets/unwritten.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/privileges.h"
#include "mds/state/namespace/trash/kept_inodes.h"
#include "mds/state/ops/op_run.h"
#include "striping/layout_record.h"
#include "striping/size_rule.h"

namespace trainfs::mds {
namespace {

// EINVAL: an object that the layout does not have.
Status markExisting(const ReportOp& op, Layout& layout) {
  for (auto [index, stripe] : op.exists) {
    if (index >= layout.components.size()) return Errno(EINVAL);
    auto& component = layout.components[index];
    if (stripe >= component.chains.size()) return Errno(EINVAL);
    component.exists.resize(component.chains.size());
    component.exists[stripe] = true;
  }
  return Done{};
}

// The writers of shared objects have reported all before the clone. The exception is a file that
// was restored from the trash after its writer died: it is the only holder, and the MDS reports for
// it. Another `sharing` makes a mover look at the file again.
Status markObjects(const ReportOp& op, const Command& command, const View& view,
                   InodeRecord& record) {
  const bool grows = op.sizeBytes > record.attributes.sizeBytes;
  const bool recovers = command.session == kMdsItself && mayHaveTrash(view);
  if (op.exists.empty() && !(recovers && grows)) return Done{};
  const auto before = decodeLayoutOf(record);
  auto layout = before;
  if (!layout.isShared() || recovers)
    if (auto good = markExisting(op, layout); !good) return good;
  if (layout.isShared() && recovers && (grows || layout != before)) layout.sharing += 2;
  record.layout = striping::encodeLayout(layout);
  return Done{};
}

}  // namespace

Result<Outcome> run(const ReportOp& op, const Command& command, Txn& txn) {
  // Without its mark the session was evicted, or the file is gone: its word counts no more.
  if (!related(txn, Relation::kWriter, command.session, op.inode)) return Errno(ESTALE);
  return applyReport(op, command, txn,
                     [&] { unrelate(txn, Relation::kWriter, command.session, op.inode); });
}

Result<Outcome> applyReport(const ReportOp& op, const Command& command, Txn& txn,
                            const std::function<void()>& removeMark) {
  auto record = loadInode(txn, op.inode);
  if (!record) return record.error();
  if (op.sizeBytes > kFileBytesMax || op.usedBytes > kFileBytesMax) return Errno(EFBIG);
  if (op.mtime.nanoseconds >= kNanosecondsPerSecond) return Errno(EINVAL);
  // Its client restores a released file before the first write.
  if (isReleased(*record) && (op.sizeBytes > record->attributes.sizeBytes || !op.exists.empty()))
    return Errno(ENODATA);
  if (isSealEnforced(txn, record->attributes) || isReleased(*record)) {
    if (!op.stillWriting) {
      removeMark();
      logForBackups(txn, command, {.type = ChangeType::kClose, .target = op.inode});
    }
    return Outcome{.inode = op.inode};
  }
  auto before = encodeInode(*record);
  const auto attributesBefore = record->attributes;
  if (auto good = markObjects(op, command, txn, *record); !good) return good.error();

  auto& attributes = record->attributes;
  bool current = op.settings == attributes.settings;
  const bool overtaken = striping::isStaleReport(op, attributes.settings,
                                                 txn.get(truncationKey(op.inode)).has_value());
  bool timed = op.mtime != Time{} && (current || op.mtime > attributes.setAt);
  if (!overtaken) attributes.sizeBytes = std::max(attributes.sizeBytes, op.sizeBytes);
  if (current && !overtaken && op.usedBytes != 0) attributes.usedBytes = op.usedBytes;
  // What others have seen already, for they were told so by the writer: the clock of a write is
  // his. Without a time it was written before somebody set one.
  // But a writer dates its writes after the recorded mtime, even if that is from a wrong clock.
  const bool rewound = rewindTimes(txn, attributes, command.now);
  if (timed) noteWritten(attributes, rewound ? std::min(op.mtime, command.now) : op.mtime);
  attributes.ctime = std::min(attributes.ctime, command.now);
  if (op.killPrivileges) killPrivileges(txn, attributes, command.now);
  if (auto after = encodeInode(*record); after != before) {
    txn.put(inodeKey(op.inode), after);
    charge(txn, &attributesBefore, &attributes, command.now);
  }
  if (command.session != kMdsItself && (op.sizeBytes != 0 || op.mtime != Time{}))
    noteWrite(txn, op.inode);
  if (!op.stillWriting) {
    removeMark();
    logChange(txn, command, {.type = ChangeType::kClose, .target = op.inode});
  }
  if (overtaken) relate(txn, Relation::kWriter, kMdsItself, op.inode);
  return Outcome{.inode = op.inode, .value = overtaken ? kSizeToBeAsked : 0};
}

}  // namespace trainfs::mds
