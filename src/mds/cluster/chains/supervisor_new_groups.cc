// The part of the Supervisor that creates parity groups. See docs/design/parity.md, "Groups".
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <map>
#include <optional>
#include <vector>

#include "mds/cluster/chains/group_choice.h"
#include "mds/cluster/chains/group_transitions.h"
#include "mds/cluster/chains/member_choice.h"
#include "mds/cluster/chains/supervisor.h"
#include "mds/cluster/chains/table.h"
#include "mds/cluster/chains/transitions.h"
#include "protocol/space_reserve.h"
#include "striping/code_rule.h"
#include "trainfs/protocol/chain.h"
#include "trainfs/protocol/cluster_config.h"
#include "trainfs/types.h"

namespace trainfs::mds::chains {

namespace {

// Each OST is in this many groups of a kind for each of `chains-per-ost`.
constexpr size_t kGroupsPerChainOfOst = 4;
// OSTs that join or return empty get groups too, up to this multiple of the necessary number.
constexpr size_t kGroupSurplusMax = 3;

// What placement may use.
uint64_t bytesForFragments(const Site& site) {
  return site.availableBytes - std::min(site.availableBytes, spillReserveBytes(site.totalBytes));
}

std::vector<GroupCandidate<uint32_t>> groupCandidates(Sites sites) {
  std::vector<GroupCandidate<uint32_t>> candidates;
  for (const Site* site : sites)
    candidates.push_back({.ost = site->ost,
                          .node = site->node,
                          .rack = site->rack,
                          .freeBytes = bytesForFragments(*site)});
  return candidates;
}

}  // namespace

// Of one pool and code.
struct Supervisor::GroupCensus {
  size_t groups = 0;
  std::map<uint32_t, size_t> memberships;  // by OST
  // The space of the fullest member, in the best group that takes new objects now.
  std::optional<uint64_t> mostBytes;
};

Supervisor::GroupCensus Supervisor::countGroups(const Kind& kind, Sites healthy,
                                                const striping::GroupDraft<uint32_t>& empty) const {
  GroupCensus census;
  for (auto at = table_.rows().lower_bound(firstOfKind(kind.second).value);
       at != table_.rows().end() && kindOf(at->second.id) == kind.second; ++at) {
    const ChainRow& row = at->second;
    if (row.pool != kind.first) continue;
    ++census.groups;
    auto draft = empty;
    uint64_t bytes = UINT64_MAX;
    for (const ChainMember& member : row.members) {
      if (!member.leaving) ++census.memberships[member.ost];
      const auto site = std::ranges::lower_bound(healthy, member.ost, {}, &Site::ost);
      if (site != healthy.end() && (*site)->ost == member.ost &&
          draft.add((*site)->node, (*site)->rack))
        bytes = std::min(bytes, bytesForFragments(**site));
    }
    if (row.isWritable() && draft.isComplete())
      census.mostBytes = std::max(census.mostBytes.value_or(0), bytes);
  }
  return census;
}

// False: the budget has run out.
bool Supervisor::createGroupsOf(const Kind& kind, size_t& budget) {
  const Pool* pool = findPool(kind.first);
  if (pool == nullptr && !kind.first.empty()) return true;
  const ParityCode code = codeOf(firstOfKind(kind.second));
  const auto empty = emptyGroupIn<uint32_t>(config_, pool, code, osts_,
                                            [](const OstState& state) { return state.site.rack; });
  auto sites = sitesOf(pool);
  GroupCensus census = countGroups(kind, sites, empty);
  std::erase_if(sites, [](const Site* site) {
    return site->chains >= kMembershipsMax || bytesForFragments(*site) == 0;
  });
  std::vector<const Site*> roomiest;
  for (const auto& member : roomiestGroup(groupCandidates(sites), empty))
    roomiest.push_back(&stateOf(member.ost).site);
  if (roomiest.empty()) return true;
  const auto hasRoomInTable = [&](size_t groupsMax) {
    return census.groups < groupsMax && !table_.isFull() && table_.groups() < kGroupsMax;
  };
  const auto add = [&](const std::vector<const Site*>& members) {
    for (const Site* site : members) ++census.memberships[site->ost];
    ++census.groups;
    createGroup(kind, members);
  };

  // Placement counts on this: see encoded_placement.cc.
  const bool lacksRoomyGroup =
      !census.mostBytes || *census.mostBytes < bytesForFragments(*roomiest.back()) / 2;
  if (lacksRoomyGroup && hasRoomInTable(2 * kSpreadGroupsMax)) add(roomiest);

  const size_t perOst = kGroupsPerChainOfOst * config_.valueOf(kChainsPerOst, kChainsPerOstDefault);
  const size_t groupsMax =
      std::min(kSpreadGroupsMax, kGroupSurplusMax * perOst * sites.size() / code.fragments());
  for (size_t round = 0; round < perOst; ++round) {
    const auto drawback = [&](const Site& site) -> std::optional<uint32_t> {
      return census.memberships[site.ost] > round ? 1 : 0;
    };
    for (const Site* first : sites) {
      if (census.memberships[first->ost] > round) continue;
      if (!hasRoomInTable(groupsMax)) return true;
      if (budget < code.fragments()) return false;
      budget -= code.fragments();
      const auto members = chooseGroup(kind, *first, sites, empty, drawback);
      if (members.empty()) return true;
      add(members);
    }
  }
  return true;
}

// Empty: too few nodes are up.
std::vector<const Site*> Supervisor::chooseGroup(const Kind& kind, const Site& first,
                                                 Sites candidates,
                                                 striping::GroupDraft<uint32_t> draft,
                                                 const SiteJudge& drawback) const {
  const PlacementRules groupRules = rulesFor(firstOfKind(kind.second));
  const auto judge = [&](const Site& site) -> std::optional<uint32_t> {
    return draft.allows(site.node, site.rack) ? drawback(site) : std::nullopt;
  };
  std::vector<const Site*> members;
  for (const Site* next = &first; next != nullptr;
       next = chooseMember(table_, members, candidates, groupRules, judge)) {
    draft.add(next->node, next->rack);
    members.push_back(next);
    if (draft.isComplete()) return members;
  }
  return {};
}

// Healthy reads use only the data fragments, so every OST should have some of each kind.
void Supervisor::createGroup(const Kind& kind, Sites sites) {
  std::vector<Presence> members;
  for (const Site* site : sites) {
    const auto position = static_cast<std::ptrdiff_t>(random_() % (members.size() + 1));
    members.insert(std::next(members.begin(), position), stateOf(site->ost).presence);
  }
  commit(table_.add(group::create(table_.nextId(kind.second), kind.first, members, newVerifier())));
}

}  // namespace trainfs::mds::chains
