#include "mds/state/ops/op_run.h"

namespace trainfs::mds {

Result<Outcome> run(const ReleaseDataOp& op, const Command& command, Txn& txn) {
  return Errno(EOPNOTSUPP);
}

}  // namespace trainfs::mds
