// unlink(2). EISDIR for a directory as Linux has it (POSIX: EPERM).
#include "mds/state/accounting/changelog.h"
#include "mds/state/model/protection.h"
#include "mds/state/namespace/directory.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/names.h"
#include "mds/state/ops/op_run.h"

namespace trainfs::mds {

Result<Outcome> run(const UnlinkOp& op, const Command& command, Txn& txn) {
  if (auto good = checkName(op.name); !good) return good.error();
  auto parent = loadDirectory(txn, op.parent, op.name);
  if (!parent) return parent.error();
  auto entry = findEntry(txn, *parent, op.name);
  if (!entry) return Errno(ENOENT);
  InodeId inode = entry->record.inode;
  auto record = loadInode(txn, inode);
  if (!record) return record.error();
  if (record->isDirectory()) return Errno(EISDIR);
  if (auto allowed = mayTake(*record, *parent); !allowed) return allowed.error();

  logChange(txn, command,
            {.type = ChangeType::kUnlink,
             .lastLink = record->attributes.links == 1,
             .target = inode,
             .parent = op.parent,
             .name = op.name});
  txn.erase(entry->key);
  dropName(txn, *record, placeOfEntry(entry->key));
  touchDirectory(txn, *parent, command.now);
  putInode(txn, *parent);
  bool kept = dropLink(txn, *std::move(record), op.holders, command.now);
  return Outcome{.inode = kept ? inode : kNoInode};
}

}  // namespace trainfs::mds
