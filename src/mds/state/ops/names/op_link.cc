// link(2): another name for a file; or the first, for one that was made without (O_TMPFILE). Linux
// vfs_link() and POSIX.1-2017 link() for the errors.
#include "mds/state/accounting/changelog.h"
#include "mds/state/accounting/quota.h"
#include "mds/state/model/protection.h"
#include "mds/state/namespace/directory.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/names.h"
#include "mds/state/ops/op_run.h"

namespace trainfs::mds {
namespace {

// Only its maker's session knows an inode that never had a name.
bool awaitsName(const View& view, const InodeRecord& record, SessionId session) {
  return record.linkable && related(view, Relation::kOrphan, session, record.attributes.inode);
}

}  // namespace

Result<Outcome> run(const LinkOp& op, const Command& command, Txn& txn) {
  if (auto good = checkName(op.name); !good) return good.error();
  auto parent = loadLinkedDirectory(txn, op.parent, op.name);
  if (!parent) return parent.error();
  auto record = loadInode(txn, op.inode);
  if (!record) return record.error();
  if (findEntry(txn, *parent, op.name)) return Errno(EEXIST);
  if (record->isDirectory()) return Errno(EPERM);
  if (auto allowed = mayAddTo(*parent); !allowed) return allowed.error();
  if (auto allowed = mayLink(*record); !allowed) return allowed.error();
  if (auto allowed = mayEnter(parent->attributes, record->attributes); !allowed)
    return allowed.error();
  bool first = record->attributes.links == 0;
  if (first && !awaitsName(txn, *record, command.session)) return Errno(ENOENT);
  if (record->attributes.links >= kLinksMax) return Errno(EMLINK);
  auto key = freeEntryKey(txn, *parent, op.name);
  if (!key) return key.error();

  record->attributes.links++;
  record->linkable = false;
  if (first) unrelateAll(txn, Relation::kOrphan, op.inode);
  touch(txn, record->attributes, command.now);
  touchDirectory(txn, *parent, command.now);
  txn.put(*key, encodeEntry(entryFor(*record)));
  addName(txn, *record, placeOfEntry(*key));
  putInode(txn, *record);
  putInode(txn, *parent);
  logEntryChange(txn, command, first ? ChangeType::kCreate : ChangeType::kHardlink, op, op.inode);
  return Outcome{.inode = op.inode};
}

}  // namespace trainfs::mds
