#include "admin/cluster/chains.h"

#include <algorithm>
#include <array>
#include <nlohmann/json.hpp>
#include <set>

#include "admin/cluster/file_systems.h"
#include "admin/cluster/groups.h"
#include "striping/copies.h"
#include "striping/pools.h"

namespace trainfs::tfs {

const ChainRow* findChain(const ClusterStatus& status, ChainId chain) {
  const auto found = std::ranges::lower_bound(status.chains, chain.value, {},
                                              [](const ChainRow& row) { return row.id.value; });
  return found != status.chains.end() && found->id == chain ? &*found : nullptr;
}

const TargetStatus* findOst(const ClusterStatus& status, uint32_t index) {
  const auto found = std::ranges::lower_bound(status.osts, index, {}, &TargetStatus::index);
  return found != status.osts.end() && found->index == index ? &*found : nullptr;
}

std::vector<Copy> copiesIn(const ClusterStatus& status, const ChainRow& row) {
  std::vector<Copy> copies;
  for (const auto& member : row.members) {
    Copy copy{.ost = member.ost, .complete = member.complete, .leaving = member.leaving};
    if (row.isGroup()) copy.fragment = member.fragment;
    if (const auto* ost = findOst(status, member.ost)) {
      copy.node = ost->node;
      copy.rack = ost->rack;
      copy.up = ost->active;
      copy.lost = isLost(status, *ost);
    }
    const auto state = member.getsChanges() && !copy.up ? MemberState::kOffline : member.state;
    copy.state = copy.lost ? "lost" : nameOf(state);
    copy.serves = state == MemberState::kServing;
    copy.syncs = state == MemberState::kSyncing;
    copies.push_back(std::move(copy));
  }
  return copies;
}

nlohmann::json copyJson(const Copy& copy) {
  nlohmann::json member = {{"ost", copy.ost},           {"node", copy.node},
                           {"rack", copy.rack},         {"state", copy.state},
                           {"complete", copy.complete}, {"leaving", copy.leaving}};
  if (copy.fragment) member["fragment"] = *copy.fragment;
  return member;
}

ChainHealth healthOf(const ClusterStatus& status, const ChainRow& row) {
  using enum ChainHealth;
  if (row.isGroup()) return groupHealthOf(status, row);
  const auto copies = copiesIn(status, row);
  const auto serving = static_cast<size_t>(std::ranges::count_if(copies, &Copy::serves));
  if (serving == 0) return std::ranges::all_of(copies, &Copy::lost) ? kLost : kUnavailable;
  if (serving + 1 < row.copies()) return kReadOnly;
  if (serving < row.copies())
    return std::ranges::any_of(copies, &Copy::syncs) ? kRebuilding : kDegraded;
  const bool moving = serving < copies.size() || std::ranges::any_of(copies, &Copy::leaving);
  return moving ? kMoving : kHealthy;
}

const char* nameOf(ChainHealth health) {
  constexpr std::array<const char*, kChainHealthCount> kNames = {
      "lost", "unavailable", "read_only", "degraded", "rebuilding", "moving", "healthy"};
  return kNames[static_cast<size_t>(health)];
}

bool needsForce(const ClusterStatus& status, const ChainRow& row) {
  if (row.isGroup()) return false;
  return row.head() == nullptr && std::ranges::none_of(copiesIn(status, row), [](const Copy& copy) {
           return copy.complete && !copy.lost;
         });
}

std::optional<uint32_t> memberToForce(const ClusterStatus& status, const ChainRow& row,
                                      const std::vector<uint32_t>& preferred) {
  auto candidates = preferred;
  if (candidates.empty()) {
    const auto& lostTargets = status.config.lostTargets;
    for (const bool replaced : {false, true})
      for (const auto& member : row.members)
        if (replaced == (std::ranges::count(lostTargets, member.ost, &LostTarget::index) != 0))
          candidates.push_back(member.ost);
  }
  for (const uint32_t index : candidates) {
    const auto* ost = findOst(status, index);
    if (row.find(index) != nullptr && ost != nullptr && ost->active) return index;
  }
  return std::nullopt;
}

std::vector<uint32_t> ostsOf(const ClusterStatus* status, ChainId chain) {
  if (!isReplicated(chain)) return {chain.value};
  const auto* row = status == nullptr ? nullptr : findChain(*status, chain);
  if (row == nullptr) return {};
  std::vector<uint32_t> osts;
  if (row->isGroup()) {
    for (uint32_t fragment = 0; fragment < membersOf(chain); ++fragment)
      for (const auto& member : row->members)
        if (member.fragment == fragment) osts.push_back(member.ost);
    return osts;
  }
  if (row->head() != nullptr) osts.push_back(row->head()->ost);
  for (const auto& member : row->members)
    if (&member != row->head()) osts.push_back(member.ost);
  return osts;
}

uint32_t copiesOfComponent(const ClusterStatus* status, const Component& component) {
  if (component.instantiated()) return copiesOf(component.chains.front());
  if (status == nullptr) return component.copies;
  return striping::copiesFor(component, status->config.pools,
                             status->config.valueOf(kDefaultCopies, 1),
                             failureDomains(*status, component.pool));
}

uint32_t failureDomains(const ClusterStatus& status, const std::string& pool) {
  const bool shareNodes = status.config.valueOf(kCopiesShareNodes, 0) != 0;
  const Pool* members = striping::findPool(status.config.pools, pool);
  std::set<std::string> domains;
  for (const auto& ost : status.osts) {
    if (isLost(status, ost)) continue;
    if (members != nullptr && !std::ranges::binary_search(members->osts, ost.index)) continue;
    domains.insert(shareNodes ? std::to_string(ost.index) : ost.nodeName());
  }
  return domains.size();
}

std::string checkCopies(const ClusterStatus& status, const Layout& layout) {
  if (striping::usesCopies(layout) && status.featureLevel < kLevelReplication)
    return "copies need feature level " + std::to_string(kLevelReplication) +
           ", but the file system is at level " + std::to_string(status.featureLevel) +
           "; run 'tfs upgrade' first";
  const bool shareNodes = status.config.valueOf(kCopiesShareNodes, 0) != 0;
  for (const Component& component : layout.components) {
    const uint32_t wanted = striping::requestedCopies(component, status.config.pools);
    const uint32_t domains = failureDomains(status, component.pool);
    if (wanted < 2 || wanted <= domains) continue;
    const char* const things = shareNodes ? " OST" : " storage node";
    return std::to_string(wanted) + " copies need " + std::to_string(wanted) + things + "s, but " +
           (component.pool.empty() ? "the file system" : "pool " + component.pool) + " has " +
           std::to_string(domains) + things + (domains == 1 ? "" : "s") +
           (shareNodes ? "; add OSTs or use fewer copies"
                       : "; add nodes, use fewer copies, or allow copies on the same node with "
                         "'tfs set_param copies-share-nodes=1'");
  }
  return {};
}

}  // namespace trainfs::tfs
