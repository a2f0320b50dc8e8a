// The session has closed its last handle of an inode.
#include "mds/state/accounting/changelog.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/ops/op_run.h"

namespace trainfs::mds {

Result<Outcome> run(const ReleaseOp& op, const Command& command, Txn& txn) {
  if (related(txn, Relation::kWriter, command.session, op.inode))
    logChange(txn, command, {.type = ChangeType::kClose, .target = op.inode});
  releaseHold(txn, command.session, op.inode, command.now);
  return Outcome{.inode = txn.get(inodeKey(op.inode)) ? op.inode : kNoInode};
}

}  // namespace trainfs::mds
