// Raises the floor or the feature level of this MDT. Repeating the command changes nothing.
#include <algorithm>
#include <cerrno>

#include "mds/state/model/keys.h"
#include "mds/state/model/records.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/ops/op_run.h"
#include "mds/state/ops/state_machine.h"

namespace trainfs::mds {

void setFeatureLevels(Txn& txn, const FeatureLevels& levels) {
  txn.put(kFormatVersionKey, encodeNumber(formatVersionAt(levels.floor)));
  if (levels.level != 0) txn.put(kFeatureLevelKey, encodeNumber(levels.level));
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

}  // namespace trainfs::mds
