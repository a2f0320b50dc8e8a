#include "tfs/access/parity_groups.h"

#include <algorithm>
#include <cerrno>
#include <set>
#include <utility>

#include "admin/cluster/file_systems.h"
#include "striping/code_rule.h"
#include "striping/pools.h"
#include "trainfs/base/stable_sort.h"
#include "trainfs/protocol/feature_level.h"

namespace trainfs::tfs {

std::vector<FragmentHolder> fragmentHolders(const ClusterStatus& status, ChainId group) {
  std::vector<FragmentHolder> holders;
  const ChainRow* row = findChain(status, group);
  if (row == nullptr) return holders;
  for (Copy& copy : copiesIn(status, *row)) {
    const auto member = std::ranges::find(row->members, copy.ost, &ChainMember::ost);
    if (member != row->members.end())
      holders.push_back({.fragment = member->fragment, .copy = std::move(copy)});
  }
  stableSort(holders, {}, &FragmentHolder::fragment);
  return holders;
}

uint32_t countFragments(const std::vector<FragmentHolder>& holders,
                        const std::function<bool(const Copy&)>& counts) {
  std::set<uint32_t> fragments;
  for (const FragmentHolder& each : holders)
    if (counts(each.copy)) fragments.insert(each.fragment);
  return static_cast<uint32_t>(fragments.size());
}

Failure checkCodeInPool(const ClusterStatus& status, ParityCode code, const std::string& pool) {
  if (status.featureLevel < kLevelParity)
    return {EOPNOTSUPP, "erasure coding needs feature level " + std::to_string(kLevelParity) +
                            "; run 'tfs upgrade' first"};
  const bool sharesNodes = status.config.valueOf(kCopiesShareNodes, 0) != 0;
  const Pool* members = striping::findPool(status.config.pools, pool);
  std::vector<striping::NodeInRack> nodes;
  for (const TargetStatus& ost : status.osts) {
    if (isLost(status, ost) || status.config.isRemoved(ost.index)) continue;
    if (members != nullptr && !std::ranges::binary_search(members->osts, ost.index)) continue;
    nodes.push_back(
        {.node = sharesNodes ? std::to_string(ost.index) : ost.nodeName(), .rack = ost.rack});
  }
  const auto missing = striping::checkCode(code, nodes);
  if (missing.empty()) return {};
  return {ERANGE, (pool.empty() ? "" : "pool '" + pool + "': ") + missing};
}

}  // namespace trainfs::tfs
