#include "mds/state/ops/op_run.h"

namespace trainfs::mds {

Result<Outcome> run(const BeginFillOp& op, const Command& command, Txn& txn) {
  return Errno(EOPNOTSUPP);
}

Result<Outcome> run(const CommitFillOp& op, const Command& command, Txn& txn) {
  return Errno(EOPNOTSUPP);
}

}  // namespace trainfs::mds
