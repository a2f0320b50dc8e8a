// Stores heat records. The leader has computed them, because floating-point functions may differ
// between replicas.
#include "mds/state/model/keys.h"
#include "mds/state/ops/op_run.h"
#include "tiering/heat.h"

namespace trainfs::mds {

Result<Outcome> run(const HeatOp& op, const Command&, Txn& txn) {
  const auto updates = tiering::decodeHeatUpdates(op.updates);
  if (!updates) return Errno(EINVAL);
  for (const auto& [inode, heat] : *updates)
    if (txn.get(inodeKey(inode))) txn.put(heatKey(inode), tiering::encodeHeat(heat));
  return Outcome{};
}

}  // namespace trainfs::mds
