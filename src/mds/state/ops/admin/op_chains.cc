// Stores rows of the chain table. The leader of MDT0 has decided them; this only checks that they
// are well-formed and that no epoch goes back.
#include <cerrno>
#include <vector>

#include "mds/state/model/keys.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/ops/op_run.h"
#include "trainfs/protocol/chain.h"

namespace trainfs::mds {

Result<Outcome> run(const StoreChainsOp& op, const Command& /*command*/, Txn& txn) {
  if (mdtIndex(txn) != 0 || op.rows.size() > kChainRowsPerCommandMax) return Errno(EINVAL);
  std::vector<ChainId> ids;
  for (const auto& bytes : op.rows) {
    const auto row = decodeChainRow(bytes);
    if (!row || (!ids.empty() && row->id.value <= ids.back().value)) return Errno(EINVAL);
    if (const auto stored = txn.get(chainKey(row->id))) {
      const auto before = decodeChainRow(*stored);
      if (before && before->epoch > row->epoch) return Errno(ESTALE);
    }
    ids.push_back(row->id);
  }
  for (size_t i = 0; i < ids.size(); ++i) txn.put(chainKey(ids[i]), op.rows[i]);
  return Outcome{};
}

}  // namespace trainfs::mds
