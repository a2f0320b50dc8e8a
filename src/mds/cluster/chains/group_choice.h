// The rules for the members of a new parity group. The supervisor creates groups by them, and
// placement predicts by them whether it will get one. Pure. docs/design/parity.md, "Groups".
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <set>
#include <utility>
#include <vector>

#include "striping/code_rule.h"
#include "trainfs/protocol/cluster_config.h"
#include "trainfs/types.h"

namespace trainfs::mds::chains {

// Up or down. A null pool has all OSTs.
inline bool staysInPool(const ClusterConfig& config, const Pool* pool, uint32_t ost, bool isLost) {
  return !isLost && !config.isDraining(ost) && !config.isRemoved(ost) &&
         (pool == nullptr || std::ranges::binary_search(pool->osts, ost));
}

// `osts` maps indexes to values with the member `lost`. OSTs that are down count: their rack has
// not left the cluster.
template <typename Name, typename Osts, typename RackOf>
striping::GroupDraft<Name> emptyGroupIn(const ClusterConfig& config, const Pool* pool,
                                        ParityCode code, const Osts& osts, const RackOf& rackOf) {
  std::set<Name> racks;
  for (const auto& [index, ost] : osts)
    if (staysInPool(config, pool, index, ost.lost)) racks.insert(rackOf(ost));
  return {code, racks.size() > 1};
}

template <typename Name>
struct GroupCandidate {
  uint32_t ost = 0;
  Name node{}, rack{};
  uint64_t freeBytes = 0;
};

// The group whose fullest member has the most space; that member comes last. Empty if none fits.
template <typename Name>
std::vector<GroupCandidate<Name>> roomiestGroup(std::vector<GroupCandidate<Name>> candidates,
                                                striping::GroupDraft<Name> draft) {
  std::ranges::sort(candidates, std::greater(), [](const GroupCandidate<Name>& candidate) {
    return std::pair(candidate.freeBytes, candidate.ost);
  });
  std::vector<GroupCandidate<Name>> members;
  for (const auto& candidate : candidates)
    if (draft.add(candidate.node, candidate.rack)) members.push_back(candidate);
  if (!draft.isComplete()) members.clear();
  return members;
}

}  // namespace trainfs::mds::chains
