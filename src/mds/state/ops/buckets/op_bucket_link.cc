#include "mds/state/ops/op_run.h"

namespace trainfs::mds {

Result<Outcome> run(const StoreBucketLinkOp& op, const Command& command, Txn& txn) {
  return Errno(EOPNOTSUPP);
}

Result<Outcome> run(const ForgetOriginsOp& op, const Command& command, Txn& txn) {
  return Errno(EOPNOTSUPP);
}

}  // namespace trainfs::mds
