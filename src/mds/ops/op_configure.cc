// A new configuration of the cluster. In MDT0 it was made from the one before, so that of changes
// at the same moment none is lost; the other MDTs take what MDT0 has.
#include "mds/model/keys.h"
#include "mds/namespace/cluster_config.h"
#include "mds/namespace/namespace.h"
#include "mds/ops/op_run.h"

namespace trainfs::mds {

Result<Outcome> run(const ConfigureOp& op, const Command&, Txn& txn) {
  auto config = decodeClusterConfig(op.config);
  if (mdtIndex(txn) == 0 && config.version != clusterConfig(txn).version + 1) return Errno(EAGAIN);
  txn.put(kClusterConfigKey, op.config);
  return Outcome{};
}

}  // namespace trainfs::mds
