#include "manager/space/candidates.h"

#include <algorithm>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "striping/layout.h"
#include "striping/pools.h"
#include "striping/stripe_bytes.h"

namespace trainfs::manager {
namespace {

// A pool that is gone or empty stands for all OSTs.
bool poolAdmits(const ClusterConfig& config, const std::string& name, uint32_t ost) {
  const Pool* pool = striping::findPool(config.pools, name);
  return pool == nullptr || pool->osts.empty() || std::ranges::binary_search(pool->osts, ost);
}

// A component without a number of copies gets today's default, which may have changed.
Layout withPresentCopies(Layout layout, const ClusterConfig& config) {
  for (auto& component : layout.components) {
    if (!component.instantiated()) continue;
    const uint32_t present = copiesOf(component.chains.front());
    if (component.copies != 0) {
      component.copies = std::max<uint32_t>(component.copies, present);
      continue;
    }
    const Pool* pool = striping::findPool(config.pools, component.pool);
    const uint64_t byDefault =
        pool != nullptr && pool->copies != 0 ? pool->copies : config.valueOf(kDefaultCopies, 1);
    if (present != byDefault) component.copies = present;
  }
  return layout;
}

const std::string& nodeOfAddress(const OstAddress& ost) {
  return ost.node.empty() ? ost.host : ost.node;
}

// The numbers of distinct nodes and racks.
std::pair<size_t, size_t> spreadOf(const std::vector<uint32_t>& osts, const ClusterMap& map) {
  std::set<std::string> nodes;
  std::set<std::string> racks;
  for (const uint32_t index : osts) {
    const OstAddress* ost = findOst(map, index);
    if (ost == nullptr) continue;
    nodes.insert(nodeOfAddress(*ost));
    racks.insert(ost->rack);
  }
  return {nodes.size(), racks.size()};
}

// Whether the member may move to the OST `to` under the rules of striping/code_rule.h. A move
// within a rack leaves the rack rule as it is.
bool keepsGroupApart(const ChainRow& row, uint32_t member, uint32_t to, const ClusterMap& map) {
  const OstAddress* source = findOst(map, member);
  const OstAddress* target = findOst(map, to);
  if (source == nullptr || target == nullptr) return false;
  uint32_t inRack = 0;
  for (const auto& other : row.members) {
    if (other.ost == member) continue;
    const OstAddress* ost = findOst(map, other.ost);
    if (ost == nullptr || nodeOfAddress(*ost) == nodeOfAddress(*target)) return false;
    if (ost->rack == target->rack) ++inRack;
  }
  return target->rack == source->rack || inRack < codeOf(row.id).parity;
}

}  // namespace

const OstAddress* findOst(const ClusterMap& map, uint32_t index) {
  const auto found = std::ranges::lower_bound(map.osts, index, {}, &OstAddress::index);
  return found != map.osts.end() && found->index == index ? &*found : nullptr;
}

std::optional<Candidate> fileCandidate(const ScannedFile& file, const ClusterMap& map) {
  if (file.layout.isEncoded()) return std::nullopt;  // a file move would decode it
  for (const auto& component : file.layout.components)
    if (!component.ostList.empty() || component.stripeOffset != kAnyOst) return std::nullopt;
  auto stripes = striping::stripeBytes(file.layout, file.sizeBytes, file.usedBytes);
  Candidate candidate;
  for (const auto& stripe : stripes) {
    const OstAddress* ost = isReplicated(stripe.chain) ? nullptr : findOst(map, stripe.chain.value);
    if (ost == nullptr || !ost->active || map.config.isDraining(ost->index)) return std::nullopt;
    candidate.pieces.push_back({ost->index, stripe.bytes});
  }
  candidate.allows = [&file, &map, stripes = std::move(stripes)](
                         size_t piece, uint32_t ost, const std::vector<uint32_t>& targets) {
    const Component& component = file.layout.components[stripes[piece].component];
    const auto first = targets.begin() + (piece - stripes[piece].stripe);
    return poolAdmits(map.config, component.pool, ost) &&
           std::count(first, first + component.chains.size(), ost) == 0;
  };
  return candidate;
}

Layout plannedLayout(const ScannedFile& file, const MovePlan& plan, const ClusterConfig& config) {
  Layout layout = withPresentCopies(file.layout, config);
  layout.generation = 0;
  auto target = plan.targets.begin();
  for (auto& component : layout.components) {
    for (auto& chain : component.chains) chain = {*target++};
    component.exists.assign(component.chains.size(), false);
  }
  return layout;
}

std::optional<Candidate> memberCandidate(const ChainRow& row, uint32_t member, uint64_t bytes,
                                         const ClusterMap& map) {
  if (!row.allServe() || row.members.size() != membersOf(row.id)) return std::nullopt;
  std::vector<uint32_t> members;
  for (const auto& each : row.members) {
    if (each.leaving || map.config.isDraining(each.ost)) return std::nullopt;
    members.push_back(each.ost);
  }
  const auto allows = [&row, &map, member, members](size_t /*piece*/, uint32_t ost,
                                                    const std::vector<uint32_t>& /*targets*/) {
    if (row.find(ost) != nullptr || !poolAdmits(map.config, row.pool, ost)) return false;
    if (row.isGroup()) return keepsGroupApart(row, member, ost, map);
    auto moved = members;
    std::ranges::replace(moved, member, ost);
    const auto before = spreadOf(members, map);
    const auto after = spreadOf(moved, map);
    return after.first >= before.first && after.second >= before.second;
  };
  return Candidate{{{member, bytes}}, allows};
}

Layout drainedLayout(const ScannedFile& file, const ClusterConfig& config) {
  return striping::shapeOf(withPresentCopies(file.layout, config));
}

}  // namespace trainfs::manager
