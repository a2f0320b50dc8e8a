#include "mds/cluster/placement/encoded_placement.h"

#include <algorithm>
#include <cerrno>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "mds/cluster/chains/group_choice.h"
#include "mds/cluster/chains/table.h"
#include "mds/cluster/map/cluster_map.h"
#include "mds/cluster/placement/choices.h"
#include "mds/cluster/placement/placers.h"
#include "mds/state/model/records.h"
#include "striping/code_rule.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/chain.h"
#include "trainfs/protocol/feature_level.h"
#include "trainfs/protocol/fragments.h"
#include "trainfs/types.h"

namespace trainfs::mds {
namespace {

// A stripe takes the roomiest of this many groups. The roomiest of all would get every file.
constexpr size_t kGroupsComparedPerStripe = 3;
// Consecutive searches start far apart: 2^64 divided by the golden ratio.
constexpr uint64_t kGroupSearchStep = 0x9e3779b97f4a7c15U;

bool staysInPool(const OstTable& osts, const Pool* pool, const Ost& ost) {
  return chains::staysInPool(osts.config(), pool, ost.record.index, ost.lost);
}

class EncodedPlacement {
 public:
  EncodedPlacement(Placers& placers, const Component& component, ParityCode code,
                   const PlacementWish& wish)
      : placers_(placers),
        osts_(placers.osts()),
        component_(component),
        code_(code),
        wish_(wish),
        pool_(usablePool(osts_.config(), component.pool)),
        emptyDraft_(chains::emptyGroupIn<std::string_view>(
            osts_.config(), pool_, code, osts_.all(),
            [](const Ost& ost) { return std::string_view(ost.record.rack); })) {}

  Placement run() {
    if (!wish_.node.empty() || !wish_.rack.empty() || !component_.ostList.empty())
      return {.error = EINVAL,
              .message = "an encoded file cannot be placed on a given node, rack or OST"};
    Placement placed = component_.instantiated() ? checkNamed() : choose();
    if (placed.error != 0) return placed;
    placed.pool = component_.pool;
    if (wish_.dryRun) return placed;
    for (const ChainId id : placed.chains)
      for (const ChainMember& member : osts_.chain(id)->members)
        placers_.promise(wish_.file, member.ost, fragmentBytes(placed.chains.size()));
    return placed;
  }

 private:
  using Taken = std::map<uint32_t, uint64_t>;  // bytes by OST, for the stripes chosen so far

  uint64_t fragmentBytes(size_t stripes) const {
    const uint64_t objectBytes = (wish_.sizeBytes + stripes - 1) / stripes;
    return FragmentShape::ofObject(code_, objectBytes).lengthBytes(code_.data);
  }

  bool takesFragments(const Ost& ost) const {
    return ost.isWritable() && staysInPool(osts_, pool_, ost);
  }

  bool isOpen(const ChainRow& row) const {
    auto draft = emptyDraft_;
    return row.isWritable() && std::ranges::all_of(row.members, [&](const ChainMember& member) {
             const Ost* ost = osts_.find(member.ost);
             return ost != nullptr && takesFragments(*ost) &&
                    draft.add(nodeOf(ost->record), ost->record.rack);
           });
  }

  // Of the fullest member of an open group.
  uint64_t freeBytes(const ChainRow& row, Taken& taken) {
    uint64_t least = UINT64_MAX;
    for (const ChainMember& member : row.members) {
      const uint64_t bytes = placers_.headroom(member.ost).unpromised;
      least = std::min(least, bytes - std::min(bytes, taken[member.ost]));
    }
    return least;
  }

  Placement lacksSpace(size_t stripes, uint64_t bytes) const {
    const uint64_t needed = fragmentBytes(stripes);
    return {.error = ENOSPC,
            .message = fmt::format("not enough space in {} for {}: {} needed on each of {} nodes, "
                                   "and the fullest of them has {}",
                                   describePool(pool_), codeName(code_), describeBytes(needed),
                                   code_.fragments(), describeBytes(bytes))};
  }

  Placement checkNamed() {
    Taken taken;
    const size_t stripes = component_.chains.size();
    for (const ChainId id : component_.chains) {
      const ChainRow* row = osts_.chain(id);
      if (row == nullptr || codeOf(id) != code_)
        return {.error = EINVAL, .message = "there is no such parity group: " + chainName(id)};
      if (!isOpen(*row))
        return {.error = EHOSTDOWN,
                .message = "parity group " + chainName(id) + " cannot take new data now"};
      if (const uint64_t bytes = freeBytes(*row, taken); bytes < fragmentBytes(stripes))
        return lacksSpace(stripes, bytes);
      for (const ChainMember& member : row->members) taken[member.ost] += fragmentBytes(stripes);
    }
    return {.chains = component_.chains};
  }

  std::vector<const ChainRow*> groupsOfPool() const {
    const auto& rows = osts_.map().chains;
    const auto name = nameOfPool(pool_);
    std::vector<const ChainRow*> groups;
    for (auto row = std::ranges::lower_bound(rows, parityGroup(code_, 0), {}, &ChainRow::id);
         row != rows.end() && codeOf(row->id) == code_; ++row)
      if (row->pool == name && std::ranges::count(wish_.avoid, row->id) == 0)
        groups.push_back(&*row);
    return groups;
  }

  // Up to `stripes` different groups, each with the space for one of so many stripes.
  std::vector<ChainId> take(std::vector<const ChainRow*> groups, size_t stripes) {
    const uint64_t needed = fragmentBytes(stripes);
    std::vector<ChainId> chosen;
    Taken taken;
    while (chosen.size() < stripes) {
      const uint64_t start = (placers_.nextGroupTurn() * kGroupSearchStep) >> 32U;
      const ChainRow* best = nullptr;
      uint64_t bestBytes = 0;
      size_t compared = 0;
      for (size_t i = 0; i < groups.size() && compared < kGroupsComparedPerStripe; ++i) {
        const ChainRow* row = groups[(start + i) % groups.size()];
        const uint64_t bytes = isOpen(*row) ? freeBytes(*row, taken) : 0;
        if (bytes < needed) continue;
        ++compared;
        if (bytes <= bestBytes) continue;
        best = row;
        bestBytes = bytes;
      }
      if (best == nullptr) break;
      for (const ChainMember& member : best->members) taken[member.ost] += needed;
      chosen.push_back(best->id);
      std::erase(groups, best);
    }
    return chosen;
  }

  std::vector<chains::GroupCandidate<std::string_view>> candidates() {
    std::vector<chains::GroupCandidate<std::string_view>> all;
    for (const auto& [index, ost] : osts_.all())
      if (takesFragments(ost))
        all.push_back({.ost = index,
                       .node = nodeOf(ost.record),
                       .rack = ost.record.rack,
                       .freeBytes = placers_.headroom(index).unpromised});
    return all;
  }

  // MDT0 creates a group if none is open, or if none has half the space of the best possible one.
  Placement explainFailure(const std::vector<const ChainRow*>& groups, size_t stripes) {
    const auto roomiest = chains::roomiestGroup(candidates(), emptyDraft_);
    if (roomiest.empty())
      return {.error = EHOSTDOWN,
              .message = fmt::format("too few nodes or racks of {} are up for {}; see 'tfs osts'",
                                     describePool(pool_), codeName(code_))};
    const uint64_t possible = roomiest.back().freeBytes;
    std::optional<uint64_t> most;
    Taken none;
    for (const ChainRow* row : groups)
      if (isOpen(*row)) most = std::max(most.value_or(0), freeBytes(*row, none));
    const bool mayGetGroup = !most || *most < possible / 2;
    if (mayGetGroup && fragmentBytes(stripes) <= possible)
      return {.error = EAGAIN,
              .message = fmt::format("no parity group for {} can take new data in {} yet",
                                     codeName(code_), describePool(pool_))};
    // With several stripes, the space for one says nothing.
    if (most && fragmentBytes(stripes) <= *most) return lacksSpace(1, *most);
    return lacksSpace(stripes, mayGetGroup ? possible : *most);
  }

  Placement choose() {
    osts_.wantChains(nameOfPool(pool_), chains::kindOf(parityGroup(code_, 0)));
    const auto groups = groupsOfPool();
    const size_t wanted = std::clamp<size_t>(component_.stripeCount, 1, kStripesMax);
    for (size_t stripes = wanted; stripes > 0;) {
      auto chosen = take(groups, stripes);
      if (chosen.size() == stripes) return {.chains = std::move(chosen)};
      stripes = chosen.size();
    }
    return explainFailure(groups, wanted);
  }

  Placers& placers_;
  const OstTable& osts_;
  const Component& component_;
  const ParityCode code_;
  const PlacementWish& wish_;
  const Pool* const pool_;
  const striping::GroupDraft<std::string_view> emptyDraft_;
};

}  // namespace

Placement admitCodeIn(const OstTable& osts, ParityCode code, const std::string& pool) {
  if (const FeatureLevel level = osts.map().featureLevel; level < kLevelParity)
    return {.error = EOPNOTSUPP,
            .message = fmt::format("erasure coding requires feature level {}, but the file system "
                                   "is at level {}; run 'tfs upgrade' first",
                                   kLevelParity, level)};
  if (!isOffered(code))
    return {.error = EINVAL,
            .message = "the code " + codeName(code) + " is not supported; use 4+2 or 6+3"};
  const Pool* found = usablePool(osts.config(), pool);
  std::vector<striping::NodeInRack> nodes;
  for (const auto& [index, ost] : osts.all())
    if (staysInPool(osts, found, ost))
      nodes.push_back({.node = nodeOf(ost.record), .rack = ost.record.rack});
  const auto missing = striping::checkCode(code, nodes);
  if (missing.empty()) return {};
  return {.error = ERANGE, .message = "in " + describePool(found) + ", " + missing};
}

Placement placeOnGroups(Placers& placers, const Component& component, ParityCode code,
                        const PlacementWish& wish) {
  return EncodedPlacement(placers, component, code, wish).run();
}

}  // namespace trainfs::mds
