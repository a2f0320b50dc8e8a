// Limits of users, groups and projects, and how long the soft ones may be exceeded.
#include "mds/state/accounting/quota.h"
#include "mds/state/model/keys.h"
#include "mds/state/ops/op_run.h"

namespace trainfs::mds {
namespace {

bool isPossible(uint64_t soft, uint64_t hard) {
  return hard == 0 || soft <= hard;
}

}  // namespace

// EINVAL: a soft limit above the hard one, or project 0, which nobody counts.
Result<Outcome> run(const SetQuotaOp& op, const Command& command, Txn& txn) {
  if (!isPossible(op.bytesSoft, op.bytesHard) || !isPossible(op.inodesSoft, op.inodesHard))
    return Errno(EINVAL);
  if (!isCounted(op.kind, op.id)) return Errno(EINVAL);
  setLimits(txn, op.kind,
            {.id = op.id,
             .bytes = {.soft = op.bytesSoft, .hard = op.bytesHard},
             .inodes = {.soft = op.inodesSoft, .hard = op.inodesHard}},
            command.now);
  return Outcome{};
}

Result<Outcome> run(const SetQuotaGraceOp& op, const Command&, Txn& txn) {
  if (op.bytesSeconds > kQuotaGraceSecondsMax || op.inodesSeconds > kQuotaGraceSecondsMax)
    return Errno(EINVAL);
  txn.put(quotaGraceKey(op.kind), encodeQuotaGrace({op.bytesSeconds, op.inodesSeconds}));
  return Outcome{};
}

Result<Outcome> run(const CountElsewhereOp& op, const Command& command, Txn& txn) {
  for (auto& used : op.used) countElsewhere(txn, op.kind, used, command.now);
  return Outcome{};
}

}  // namespace trainfs::mds
