#include "mds/cluster/chains/member_choice.h"

#include <algorithm>
#include <tuple>
#include <vector>

namespace trainfs::mds::chains {

namespace {

constexpr uint32_t kSharedNodeFlaw = 4;  // more than all rack flaws of a chain
// A chain in common with another member, or one that is being copied, counts as this many more.
constexpr uint32_t kBusyChainWeight = 2;

// By OST index: how many chains the OST has in common with `members`.
std::vector<uint32_t> chainsInCommon(const ChainTable& table, Sites members) {
  std::vector<uint32_t> common;
  for (const Site* site : members) {
    for (const uint32_t id : table.chainsOf(site->ost)) {
      for (const auto& partner : table.at({id}).members) {
        if (partner.ost >= common.size()) common.resize(partner.ost + 1);
        ++common[partner.ost];
      }
    }
  }
  return common;
}

// With only two racks, the third copy joins the second, so that data crosses racks once.
bool crossesRacksAgain(Sites members, const Site& site, PlacementRules rules) {
  if (rules.perRackMax != 0 || members.size() != 2 || members[0]->rack == members[1]->rack)
    return false;
  return site.rack != members[1]->rack && (rules.twoRacks || site.rack == members[0]->rack);
}

uint32_t flawsOfGroup(Sites members, uint32_t perRackMax) {
  uint32_t flaws = 0;
  for (size_t i = 0; i < members.size(); ++i) {
    uint32_t inRack = 1;
    for (const Site* earlier : members.first(i)) {
      if (earlier->node == members[i]->node) flaws += kSharedNodeFlaw;
      if (earlier->rack == members[i]->rack) ++inRack;
    }
    if (inRack > perRackMax) ++flaws;
  }
  return flaws;
}

}  // namespace

uint32_t flawsOf(Sites members, PlacementRules rules) {
  if (rules.perRackMax != 0) return flawsOfGroup(members, rules.perRackMax);
  uint32_t flaws = 0;
  size_t racks = 0;
  for (size_t i = 0; i < members.size(); ++i) {
    bool newRack = true;
    for (const Site* earlier : members.first(i)) {
      if (earlier->node == members[i]->node) flaws += kSharedNodeFlaw;
      if (earlier->rack == members[i]->rack) newRack = false;
    }
    if (newRack) ++racks;
  }
  const size_t wanted = rules.twoRacks ? std::min<size_t>(members.size(), 2) : members.size();
  return flaws + static_cast<uint32_t>(wanted - std::min(racks, wanted));
}

const Site* chooseMember(const ChainTable& table, Sites members, Sites candidates,
                         PlacementRules rules, const SiteJudge& judge) {
  const auto common = chainsInCommon(table, members);
  std::vector<const Site*> trial(members.begin(), members.end());
  trial.push_back(nullptr);
  const Site* best = nullptr;
  std::tuple<uint32_t, bool, uint32_t, double, uint32_t> bestRank;
  for (const Site* site : candidates) {
    const auto excludes = [&](const Site* member) {
      return member->ost == site->ost || (member->node == site->node && !rules.shareNodes);
    };
    if (std::ranges::any_of(members, excludes)) continue;
    const auto drawback = judge(*site);
    if (!drawback) continue;
    trial.back() = site;
    const uint32_t busy = site->incoming + (site->ost < common.size() ? common[site->ost] : 0);
    const double load = static_cast<double>(site->chains + 1 + (kBusyChainWeight * busy)) /
                        static_cast<double>(std::max<uint64_t>(site->totalBytes, 1));
    // The difference wraps around: among equals, the next index after the first member's wins.
    const std::tuple rank(flawsOf(trial, rules), crossesRacksAgain(members, *site, rules),
                          *drawback, load, site->ost - members.front()->ost);
    if (best != nullptr && bestRank <= rank) continue;
    best = site;
    bestRank = rank;
  }
  return best;
}

}  // namespace trainfs::mds::chains
