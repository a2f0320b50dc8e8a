// A new configuration of the cluster. In MDT0 it was made from the one before, so that of changes
// at the same moment none is lost; the other MDTs take what MDT0 has.
#include <algorithm>

#include "mds/state/model/keys.h"
#include "mds/state/model/records.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/ops/op_run.h"
#include "mds/state/settings/cluster_config.h"

namespace trainfs::mds {
namespace {

// A replacement can register while the command that readmits its predecessor is in flight.
bool readmitsReplacedTarget(const ClusterConfig& config, const View& view) {
  const auto stored = clusterConfig(view);
  return std::ranges::any_of(stored.lostTargets, [&](const LostTarget& target) {
    if (config.isLost(target.index, target.uuid)) return false;
    const auto record = view.get(ostKey(target.index));
    return record && decodeOst(*record).uuid != target.uuid;
  });
}

}  // namespace

Result<Outcome> run(const ConfigureOp& op, const Command&, Txn& txn) {
  auto config = decodeClusterConfig(op.config);
  if (mdtIndex(txn) == 0 && config.version != clusterConfig(txn).version + 1) return Errno(EAGAIN);
  if (mdtIndex(txn) == 0 && readmitsReplacedTarget(config, txn)) return Errno(EEXIST);
  txn.put(kClusterConfigKey, op.config);
  return Outcome{};
}

}  // namespace trainfs::mds
