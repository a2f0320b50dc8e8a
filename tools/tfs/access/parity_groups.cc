#include "tfs/access/parity_groups.h"

#include <cerrno>
#include <functional>

#include "admin/cluster/groups.h"
#include "trainfs/base/stable_sort.h"
#include "trainfs/protocol/feature_level.h"

namespace trainfs::tfs {

std::vector<Copy> fragmentHolders(const ClusterStatus& status, ChainId group) {
  const ChainRow* row = findChain(status, group);
  if (row == nullptr) return {};
  auto holders = copiesIn(status, *row);
  stableSort(holders, std::less{}, &Copy::fragment);
  return holders;
}

Failure checkCodeInPool(const ClusterStatus& status, ParityCode code, const std::string& pool) {
  if (status.featureLevel < kLevelParity)
    return {EOPNOTSUPP, "erasure coding needs feature level " + std::to_string(kLevelParity) +
                            "; run 'tfs upgrade' first"};
  const auto missing = whyCodeDoesNotFit(status, code, pool);
  if (missing.empty()) return {};
  return {ERANGE, (pool.empty() ? "" : "pool '" + pool + "': ") + missing};
}

}  // namespace trainfs::tfs
