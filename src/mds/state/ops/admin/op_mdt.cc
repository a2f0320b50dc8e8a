// Another MDT says who and where it is. Its index is in the numbers of its inodes, so it belongs to
// one for good.
#include <algorithm>

#include "mds/state/model/keys.h"
#include "mds/state/model/records.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/ops/op_run.h"

namespace trainfs::mds {

Result<Outcome> run(const RegisterMdtOp& op, const Command&, Txn& txn) {
  auto bad = [](const std::string& text) { return text.empty() || text.size() > kOstTextBytesMax; };
  if (op.index == mdtIndex(txn) || op.index >= kMdtsMax) return Errno(EINVAL);
  if (op.index != 0 && op.id == 0) return Errno(EINVAL);
  if (op.servers.empty() || op.servers.size() > kMdtServersMax) return Errno(EINVAL);
  if (std::ranges::any_of(op.servers, bad)) return Errno(EINVAL);
  if (auto known = txn.get(mdtKey(op.index)); known && decodeMdt(*known).id != op.id)
    return Errno(EEXIST);
  txn.put(mdtKey(op.index), encodeMdt({.index = op.index, .id = op.id, .servers = op.servers}));
  return Outcome{};
}

}  // namespace trainfs::mds
