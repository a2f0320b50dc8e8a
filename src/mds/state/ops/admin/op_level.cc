// Raises the floor, the feature level or the grant era of this MDT. Repeating a command changes
// nothing.
#include <algorithm>
#include <cerrno>

#include "mds/state/accounting/totals_ledger.h"
#include "mds/state/model/keys.h"
#include "mds/state/model/records.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/ops/op_run.h"
#include "mds/state/ops/state_machine.h"

namespace trainfs::mds {

void setFeatureLevels(Txn& txn, const FeatureLevels& levels) {
  txn.put(kFormatVersionKey, encodeNumber(formatVersionAt(levels.floor)));
  if (levels.level != 0) txn.put(kFeatureLevelKey, encodeNumber(levels.level));
  if (levels.level >= kLevelScale && !TotalsCursor(txn).exists()) restartTotals(txn);
}

Result<Outcome> run(const RaiseLevelOp& op, const Command& /*command*/, Txn& txn) {
  const auto stored = featureLevels(txn);
  const FeatureLevels raised{.floor = std::max(stored.floor, op.floor),
                             .level = std::max(stored.level, op.level)};
  if (raised.level > raised.floor) return Errno(EINVAL);
  if (raised != stored) setFeatureLevels(txn, raised);
  if (stored.level >= kLevelSnapshots && stored.level < kLevelOwnedSnapshots &&
      raised.level >= kLevelOwnedSnapshots)
    txn.put(kUnchargeKey, kInodesPrefix);
  return Outcome{};
}

Result<Outcome> run(const RaiseGrantEraOp& op, const Command& /*command*/, Txn& txn) {
  const uint64_t present = grantEra(txn);
  if (present == 0) return Errno(EOPNOTSUPP);
  if (op.era > present) txn.put(kGrantEraKey, encodeNumber(op.era));
  return Outcome{};
}

}  // namespace trainfs::mds
