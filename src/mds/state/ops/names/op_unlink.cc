// unlink(2) and rmdir(2). Unlinking a directory gives EISDIR, as on Linux (POSIX: EPERM). A
// directory that is open stays, without links, until it is released.
#include "mds/state/accounting/changelog.h"
#include "mds/state/model/protection.h"
#include "mds/state/namespace/directory.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/names.h"
#include "mds/state/namespace/trash/removed_names.h"
#include "mds/state/ops/op_run.h"

namespace trainfs::mds {
namespace {

Result<Outcome> removeName(const auto& op, bool ofDirectory, const Command& command, Txn& txn) {
  if (auto good = checkName(op.name); !good) return good.error();
  auto parent = loadDirectory(txn, op.parent, op.name);
  if (!parent) return parent.error();
  auto entry = findEntry(txn, *parent, op.name);
  if (!entry) return Errno(ENOENT);
  InodeId inode = entry->record.inode;
  auto record = ofDirectory ? loadDirectory(txn, inode) : loadInode(txn, inode);
  if (!record) return record.error();
  if (!ofDirectory && record->isDirectory()) return Errno(EISDIR);
  if (auto allowed = mayUnlink(*record, *parent, isSealEnforced(txn, record->attributes)); !allowed)
    return allowed.error();
  if (ofDirectory && !isEmpty(txn, inode)) return Errno(ENOTEMPTY);

  logEntryChange(txn, command, ofDirectory ? ChangeType::kRmdir : ChangeType::kUnlink, op, inode,
                 ofDirectory || record->attributes.links == 1);
  keepRemovedName(txn, command, op.parent, op.name, *record);
  txn.erase(entry->key);
  dropName(txn, *record, placeOfEntry(entry->key));
  if (ofDirectory) parent->attributes.links--;
  touchDirectory(txn, *parent, command.now);
  putInode(txn, *parent);
  bool kept = dropLink(txn, *std::move(record), op.holders, command.now);
  return Outcome{.inode = kept ? inode : kNoInode};
}

}  // namespace

Result<Outcome> run(const UnlinkOp& op, const Command& command, Txn& txn) {
  return removeName(op, false, command, txn);
}

Result<Outcome> run(const RmdirOp& op, const Command& command, Txn& txn) {
  return removeName(op, true, command, txn);
}

}  // namespace trainfs::mds
