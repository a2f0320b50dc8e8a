// An OST says who and where it is. Its index is its name in every layout, so it belongs to one
// target for good: another uuid is refused. So is an older copy of the target: its last start was
// not the last one here. Only a target that has been declared lost gives up its index.
#include "mds/state/model/keys.h"
#include "mds/state/model/records.h"
#include "mds/state/ops/op_run.h"
#include "mds/state/settings/cluster_config.h"

namespace trainfs::mds {

Result<Outcome> run(const RegisterOstOp& op, const Command&, Txn& txn) {
  auto bad = [](const std::string& text) { return text.empty() || text.size() > kOstTextBytesMax; };
  if (op.index >= kSingleOstChains - 1 || bad(op.uuid) || bad(op.host)) return Errno(EINVAL);
  if (op.ports.empty() || op.ports.size() > kOstPortsMax) return Errno(EINVAL);
  if (op.start == 0) return Errno(EINVAL);
  if (op.node.size() > kOstTextBytesMax || op.rack.size() > kOstTextBytesMax) return Errno(EINVAL);
  OstRecord ost{.index = op.index,
                .uuid = op.uuid,
                .host = op.host,
                .ports = op.ports,
                .chainVersion = 1,
                .start = op.start,
                .node = op.node,
                .rack = op.rack};
  const auto config = clusterConfig(txn);
  if (config.isLost(op.index, op.uuid)) return Errno(ENOTRECOVERABLE);
  if (auto bytes = txn.get(ostKey(op.index))) {
    auto known = decodeOst(*bytes);
    const bool replaces = known.uuid != op.uuid;
    if (replaces && !config.isLost(known.index, known.uuid)) return Errno(EEXIST);
    bool newest = replaces || known.start == op.acceptedStart || known.start == op.start;
    if (!newest && !op.olderCopy) return Errno(ESTALE);
    ost.chainVersion = known.chainVersion;
  }
  txn.put(ostKey(op.index), encodeOst(ost));
  return Outcome{.value = ost.chainVersion};
}

Result<Outcome> run(const StoreOstCommitsOp& op, const Command&, Txn& txn) {
  if (op.osts.size() > kOstCommitsPerCommandMax) return Errno(EINVAL);
  for (const auto& ost : op.osts) txn.put(ostCommitsKey(ost.index), encodeOstCommits(ost));
  return Outcome{};
}

}  // namespace trainfs::mds
