// Stores heat records. The leader has computed them, because floating-point functions may differ
// between replicas.
#include <utility>

#include "mds/state/model/keys.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/namespace/tiered_table.h"
#include "mds/state/ops/op_run.h"
#include "tiering/heat.h"

namespace trainfs::mds {

Result<Outcome> run(const HeatOp& op, const Command&, Txn& txn) {
  const auto updates = tiering::decodeHeatUpdates(op.updates);
  if (!updates) return Errno(EINVAL);
  if (featureLevels(txn).level < kLevelScale) {
    for (const auto& [inode, heat] : *updates)
      if (txn.get(inodeKey(inode))) txn.put(heatKey(inode), tiering::encodeHeat(heat));
    return Outcome{};
  }
  TableEntries entries;
  for (const auto& [inode, heat] : *updates)
    if (const auto record = findIntactInode(txn, inode); record && record->isRegular())
      entries.push_back(TableEntry::of(inode, tiering::encodeHeat(heat)));
  putInTable(txn, kFileHeatTable, std::move(entries));
  return Outcome{};
}

}  // namespace trainfs::mds
