#include "mds/cluster/map/map_interest.h"

#include <algorithm>
#include <set>

namespace trainfs::mds {

bool MapInterest::insert(uint32_t id) {
  const auto at = std::ranges::lower_bound(ids_, id);
  if (at != ids_.end() && *at == id) return false;
  ids_.insert(at, id);
  return true;
}

void MapInterest::add(uint32_t id) {
  if (!isTooLarge() && insert(id)) unsent_.push_back(id);
}

std::optional<MapChanges> MapInterest::takeChanges(const MapHistory& history, uint64_t version) {
  std::set<uint32_t> due(unsent_.begin(), unsent_.end());
  unsent_.clear();
  if (version != history.map().version)
    for (const uint32_t id : ids_)
      if (history.changedAt({id}) > version) due.insert(id);
  if (due.empty() && !history.hasOtherChangesSince(version)) return std::nullopt;

  MapChanges changes = history.otherChangesSince(version);
  for (const uint32_t id : due)
    if (const ChainRow* row = history.findChain({id})) changes.chains.push_back(*row);
  for (const ChainRow& row : changes.chains)
    for (const ChainMember& member : row.members)
      if (insert(member.ost)) due.insert(member.ost);
  for (const uint32_t id : due)
    if (const OstAddress* ost = history.findOst(id)) changes.osts.push_back(*ost);
  return changes;
}

}  // namespace trainfs::mds
