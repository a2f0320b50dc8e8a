#include "mds/state/ops/op_run.h"

namespace trainfs::mds {

Result<Outcome> run(const ImportOp& op, const Command& command, Txn& txn) {
  return Errno(EOPNOTSUPP);
}

Result<Outcome> run(const RemoveImportedOp& op, const Command& command, Txn& txn) {
  return Errno(EOPNOTSUPP);
}

}  // namespace trainfs::mds
