// Counts directory totals, and passes them up within this MDT and between MDTs. Each command can
// be repeated. EAGAIN: this MDT has no totals at present.
#include <algorithm>
#include <cerrno>

#include "mds/state/accounting/totals_ledger.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/ops/op_run.h"

namespace trainfs::mds {

Result<Outcome> run(const CountTotalsOp& /*op*/, const Command& /*command*/, Txn& txn) {
  countTotals(txn);
  return Outcome{};
}

Result<Outcome> run(const PassTotalsOp& op, const Command& /*command*/, Txn& txn) {
  if (!TotalsCursor(txn).hasErased()) return Errno(EAGAIN);
  if (op.directories.size() > kTotalsPerCommandMax) return Errno(EINVAL);
  TotalsLedger ledger(txn);
  const bool isComplete = ledger.pass(op.directories);
  ledger.store();
  return Outcome{.value = isComplete ? 0 : kTotalsRemain};
}

Result<Outcome> run(const ReceiveTotalsOp& op, const Command& /*command*/, Txn& txn) {
  if (!TotalsCursor(txn).hasErased()) return Errno(EAGAIN);
  const uint16_t mdt = mdtIndex(txn);
  const auto isHere = [mdt](const TotalsShare& share) { return share.id.first.birthMdt() == mdt; };
  if (op.sender == mdt || op.shares.size() > kTotalsPerCommandMax ||
      !std::ranges::all_of(op.shares, isHere))
    return Errno(EINVAL);
  // The limit exceeds the number of shares, so each repetition erases some.
  constexpr size_t kReplacedMax = 2 * kTotalsPerCommandMax;
  const auto replaced =
      totalsIds(txn, {TotalsKey::kIncoming, op.first, op.sender}, op.end, kReplacedMax);
  TotalsLedger ledger(txn);
  for (const auto& id : replaced) ledger.receive(op.sender, {.id = id});
  for (const auto& share : op.shares) ledger.receive(op.sender, share);
  ledger.store();
  return Outcome{.value = replaced.size() < kReplacedMax ? 0 : kTotalsRemain};
}

Result<Outcome> run(const AcknowledgeTotalsOp& op, const Command& /*command*/, Txn& txn) {
  if (!TotalsCursor(txn).hasErased()) return Errno(EAGAIN);
  if (op.shares.size() > kTotalsPerCommandMax) return Errno(EINVAL);
  TotalsLedger ledger(txn);
  for (const auto& share : op.shares) ledger.acknowledge(share);
  ledger.store();
  return Outcome{};
}

}  // namespace trainfs::mds
