// What clients have read, told by them afterwards. Reading changes atime only, and the changelog
// has no word for it.
#include "mds/state/namespace/access_time_table.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/ops/op_run.h"

namespace trainfs::mds {

Result<Outcome> run(const AccessedOp& op, const Command&, Txn& txn) {
  for (auto& file : op.files)
    if (file.time.nanoseconds >= kNanosecondsPerSecond) return Errno(EINVAL);
  const bool hasTable = featureLevels(txn).level >= kLevelScale;
  AccessEntries entries;
  for (auto& file : op.files) {
    auto record = findInode(txn, file.inode);
    if (!record) continue;  // removed meanwhile
    auto& attributes = record->attributes;
    if (isSealEnforced(txn, attributes)) continue;
    // Who has set times since meant what he said.
    if (file.settings != attributes.settings) continue;
    if (file.time <= withAccessTime(txn, attributes).atime) continue;
    const auto entry = AccessEntry::of(file.inode, file.time);
    if (hasTable && record->isRegular() && entry) {
      entries.push_back(*entry);
      continue;
    }
    attributes.atime = file.time;
    putInode(txn, *record);
  }
  putAccessTimes(txn, std::move(entries));
  return Outcome{};
}

}  // namespace trainfs::mds
