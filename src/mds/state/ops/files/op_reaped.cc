// The objects of a garbage record are destroyed on their OSTs: forget it.
#include "mds/state/model/keys.h"
#include "mds/state/model/records.h"
#include "mds/state/namespace/shares.h"
#include "mds/state/ops/op_run.h"

namespace trainfs::mds {

Result<Outcome> run(const ReapedOp& op, const Command&, Txn& txn) {
  txn.erase(garbageKey(op.inode, op.generation));
  return Outcome{};
}

Result<Outcome> run(const KeepReplacedOp& op, const Command&, Txn& txn) {
  txn.put(kKeepReplacedKey, encodeNumber(op.untilSeconds));
  return Outcome{};
}

Result<Outcome> run(const ReleaseReplacedOp& op, const Command&, Txn& txn) {
  for (const auto& key : op.keys) {
    const auto layout = key.starts_with(kReplacedPrefix) ? txn.get(key) : std::nullopt;
    if (!layout) continue;
    if (!isReplacedAndHeld(txn, key))
      txn.put(std::string(kGarbagePrefix) + key.substr(1), std::string(*layout));
    txn.erase(key);
  }
  return Outcome{};
}

}  // namespace trainfs::mds
