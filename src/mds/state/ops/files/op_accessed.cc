// What clients have read, told by them afterwards. Reading changes atime only, and the changelog
// has no word for it.
#include "mds/state/namespace/inodes.h"
#include "mds/state/ops/op_run.h"

namespace trainfs::mds {

Result<Outcome> run(const AccessedOp& op, const Command&, Txn& txn) {
  for (auto& file : op.files)
    if (file.time.nanoseconds >= kNanosecondsPerSecond) return Errno(EINVAL);
  for (auto& file : op.files) {
    auto record = findInode(txn, file.inode);
    if (!record) continue;  // removed meanwhile
    auto& attributes = record->attributes;
    if (isSealEnforced(txn, attributes)) continue;
    // Who has set times since meant what he said.
    if (file.settings != attributes.settings || file.time <= attributes.atime) continue;
    attributes.atime = file.time;
    putInode(txn, *record);
  }
  return Outcome{};
}

}  // namespace trainfs::mds
