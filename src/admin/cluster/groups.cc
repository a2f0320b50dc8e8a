#include "admin/cluster/groups.h"

#include <algorithm>
#include <map>
#include <utility>

#include "admin/cluster/file_systems.h"
#include "protocol/group_rows.h"
#include "striping/code_rule.h"
#include "striping/pools.h"
#include "trainfs/protocol/fragments.h"

namespace trainfs::tfs {
namespace {

constexpr size_t kChainsNamedMax = 5;

bool hasEverLostDisk(const ClusterStatus& status, uint32_t ost) {
  return std::ranges::count(status.config.lostTargets, ost, &LostTarget::index) != 0;
}

// A new disk has replaced the OST's at some time, and the member awaits a rebuild.
bool seemsReplaced(const ClusterStatus& status, const ChainMember& member) {
  return !member.complete && !member.serves() && hasEverLostDisk(status, member.ost);
}

}  // namespace

bool isUnfinishedSuccessor(const ChainRow& row, const ChainMember& member) {
  return member.isNew && !member.complete && !member.serves() && !member.leaving &&
         std::ranges::count(row.members, member.fragment, &ChainMember::fragment) > 1;
}

bool hasGroups(const ClusterStatus& status) {
  return std::ranges::any_of(status.chains, &ChainRow::isGroup);
}

int marginOf(const ClusterStatus& status, const ChainRow& row, const std::set<uint32_t>& without) {
  ChainRow seen = row;
  for (auto& member : seen.members) {
    const auto* ost = findOst(status, member.ost);
    if (ost == nullptr || !ost->active || without.contains(member.ost))
      member.state = MemberState::kOffline;
  }
  return seen.margin();
}

bool isBeyondRepair(const ClusterStatus& status, const ChainRow& row,
                    const std::set<uint32_t>& alsoLost) {
  const auto isGone = [&](const ChainMember& member) {
    const auto* ost = findOst(status, member.ost);
    return alsoLost.contains(member.ost) || (ost != nullptr && isLost(status, *ost));
  };
  // A group without a lost OST serves what its disks still have once they are all up. Until then,
  // a replacement long ago is no evidence against them.
  const bool mayRecover =
      looksSuspended(row) || (row.isGroup() && std::ranges::none_of(row.members, isGone));
  const auto remains = [&](const ChainMember& member) {
    const bool isReplaced =
        !mayRecover && (member.isNew || !row.isGroup()) && seemsReplaced(status, member);
    return !isGone(member) && !isReplaced && !isUnfinishedSuccessor(row, member);
  };
  return !areEnoughFor(row.id, fragmentsAmong(row.members, remains));
}

bool servesRemains(const ChainRow& row) {
  return row.isGroup() && std::ranges::any_of(row.members, [](const ChainMember& member) {
           return member.serves() && member.isNew;
         });
}

bool mayHaveCorruptFragments(const TargetStatus& ost) {
  const auto& listed = ost.scrub.corruptObjects;
  return ost.scrub.corrupt > listed.size() ||
         std::ranges::any_of(listed, [](const ObjectId& id) { return fragmentOf(id).has_value(); });
}

bool mayLackObjects(const ClusterStatus& status, const ChainRow& row) {
  const auto hasLostDisk = [&status](uint32_t ost) { return hasEverLostDisk(status, ost); };
  const auto disks = std::ranges::count_if(row.members, hasLostDisk, &ChainMember::ost) +
                     std::ranges::count_if(row.former, hasLostDisk);
  if (!row.isGroup()) {
    // `tfs ost found` leaves no record of the loss, and a force leaves none in the row.
    const auto reportsObjects = [&status](const ChainMember& member) {
      const auto* ost = findOst(status, member.ost);
      return ost != nullptr && ost->scrub.corrupt != 0;
    };
    return disks != 0 || row.former.size() + 1 >= row.copies() ||
           std::ranges::any_of(row.members, reportsObjects);
  }
  const auto reportsFragments = [&status](const ChainMember& member) {
    const auto* ost = findOst(status, member.ost);
    return ost != nullptr && mayHaveCorruptFragments(*ost);
  };
  return disks > codeOf(row.id).parity || servesRemains(row) ||
         std::ranges::any_of(row.members, reportsFragments);
}

LossOutcome outcomeOfLoss(const ClusterStatus& status, const ChainRow& row,
                          const std::set<uint32_t>& osts) {
  std::set<uint32_t> useless = osts;
  if (!looksSuspended(row))
    for (const auto& member : row.members)
      if (!member.complete && !member.serves()) useless.insert(member.ost);
  if (isBeyondRepair(status, row, useless)) return LossOutcome::kLost;
  return marginOf(status, row, osts) < 0 ? LossOutcome::kWaiting : LossOutcome::kRebuilt;
}

ChainHealth groupHealthOf(const ClusterStatus& status, const ChainRow& row) {
  using enum ChainHealth;
  const int margin = marginOf(status, row);
  if (margin < 0) return isBeyondRepair(status, row) ? kLost : kUnavailable;
  const auto members = copiesIn(status, row);
  if (margin == codeOf(row.id).parity) {
    if (servesRemains(row)) return kRebuilding;
    const bool moving =
        members.size() > membersOf(row.id) || std::ranges::any_of(members, &Copy::leaving);
    return moving ? kMoving : kHealthy;
  }
  // A member move of another fragment does not restore the missing one.
  const auto restores = [&members](const Copy& member) {
    return member.syncs && std::ranges::none_of(members, [&member](const Copy& other) {
             return other.serves && other.fragment == member.fragment;
           });
  };
  return std::ranges::any_of(members, restores) ? kRebuilding : kDegraded;
}

std::vector<ChainId> groupsThatNeed(const ClusterStatus& status, const std::set<uint32_t>& osts) {
  std::set<uint32_t> down = osts;
  down.insert(status.config.maintenance.begin(), status.config.maintenance.end());
  const auto isMeant = [&osts](const ChainMember& member) {
    return member.serves() && osts.contains(member.ost);
  };
  std::vector<ChainId> groups;
  for (const auto& row : status.chains)
    if (row.isGroup() && std::ranges::any_of(row.members, isMeant) && marginOf(status, row) >= 0 &&
        marginOf(status, row, down) < 0)
      groups.push_back(row.id);
  return groups;
}

size_t rackCount(const ClusterStatus& status) {
  std::set<std::string> racks;
  for (const auto& ost : status.osts)
    if (!isLost(status, ost)) racks.insert(ost.rack);
  return racks.size();
}

Crowding crowdingOf(const ClusterStatus& status, const ChainRow& row, size_t racks) {
  if (!row.isGroup()) return {};
  std::map<std::string, std::set<uint32_t>> byNode, byRack;
  for (const auto& member : row.members) {
    const auto* ost = findOst(status, member.ost);
    if (member.leaving || ost == nullptr || isLost(status, *ost)) continue;
    if (!ost->nodeName().empty()) byNode[ost->nodeName()].insert(member.ost);
    byRack[ost->rack].insert(member.ost);
  }
  Crowding crowding;
  for (auto& [node, osts] : byNode)
    if (osts.size() > 1) crowding.onOneNode.merge(osts);
  for (auto& [rack, osts] : byRack)
    if (racks > 1 && osts.size() > codeOf(row.id).parity) crowding.inOneRack.merge(osts);
  return crowding;
}

std::string whyCodeDoesNotFit(const ClusterStatus& status, ParityCode code,
                              const std::string& pool) {
  const Pool* members = striping::findPool(status.config.pools, pool);
  std::vector<striping::NodeInRack> nodes;
  for (const auto& ost : status.osts) {
    if (isLost(status, ost) || status.config.isDraining(ost.index) ||
        status.config.isRemoved(ost.index))
      continue;
    if (members != nullptr && !std::ranges::binary_search(members->osts, ost.index)) continue;
    nodes.push_back({.node = ost.nodeName(), .rack = ost.rack});
  }
  return striping::checkCode(code, nodes);
}

std::string chainList(const std::vector<ChainId>& chains) {
  std::string text;
  for (size_t i = 0; i < std::min(chains.size(), kChainsNamedMax); ++i)
    text += (i == 0 ? "" : ", ") + chainName(chains[i]);
  if (chains.size() > kChainsNamedMax)
    text += " and " + std::to_string(chains.size() - kChainsNamedMax) + " more";
  return text;
}

}  // namespace trainfs::tfs
