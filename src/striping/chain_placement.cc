#include "striping/chain_placement.h"

#include <algorithm>
#include <tuple>
#include <unordered_map>
#include <unordered_set>
#include <utility>

namespace trainfs::striping {
namespace {

// The search for chains on unused OSTs looks at this many heads, and as many again per stripe.
constexpr size_t kHeadsSearched = 8;
// 2^64 divided by the golden ratio. Its multiples spread evenly, even if only every nth is used.
constexpr uint64_t kGoldenStep = 0x9e3779b97f4a7c15U;

// The margin above the chain's reserve is the one that a single OST has above zero.
bool lacksSpaceForReplicas(OstSpace ost) {
  ost.availableBytes -= std::min(ost.availableBytes, replicaReserveBytes(ost.totalBytes));
  return lacksBytes(ost) || lacksInodes(ost);
}

}  // namespace

// The chains chosen for a component so far.
class ChainPlacer::Choice {
 public:
  void take(const Chain& chain) {
    chains.push_back(chain.id);
    heads_.insert(chain.head);
    for (uint32_t ost : chain.members) ++uses_[ost];
  }
  bool hasHead(uint32_t ost) const { return heads_.contains(ost); }
  // How many replicas of other stripes are on the chain's members.
  size_t overlap(const Chain& chain) const {
    size_t sum = 0;
    for (uint32_t ost : chain.members)
      if (auto found = uses_.find(ost); found != uses_.end()) sum += found->second;
    return sum;
  }

  std::vector<ChainId> chains;

 private:
  std::unordered_set<uint32_t> heads_;
  std::unordered_map<uint32_t, size_t> uses_;
};

void ChainPlacer::Lottery::add(size_t chain, uint64_t weight) {
  chains.push_back(chain);
  ends.push_back((ends.empty() ? 0 : ends.back()) + weight);
}

size_t ChainPlacer::Lottery::draw(uint64_t turn) const {
  const unsigned __int128 fraction = turn * kGoldenStep;
  const auto ticket = static_cast<uint64_t>((fraction * ends.back()) >> 64U);
  return chains[std::ranges::upper_bound(ends, ticket) - ends.begin()];
}

ChainPlacer::ChainPlacer(const std::vector<ChainRow>& rows, std::string_view pool, uint32_t copies,
                         std::vector<ReplicaOst> osts, uint64_t imbalancePercent)
    : osts_(std::move(osts)) {
  std::ranges::sort(osts_, {}, [](const ReplicaOst& ost) { return ost.space.index; });
  uint64_t least = UINT64_MAX;
  uint64_t most = 0;
  for (const ChainRow& row : rows) {
    if (row.isGroup() || row.copies() != copies || row.pool != pool) continue;
    Chain chain = assess(row);
    if (chain.grade == Grade::kUnusable) continue;
    anyFull_ |= chain.grade == Grade::kFull;
    if (chain.grade != Grade::kFull) {
      least = std::min(least, chain.availableBytes);
      most = std::max(most, chain.availableBytes);
    }
    chains_.push_back(std::move(chain));
  }
  balanced_ = most <= least || most - least <= most / 100 * imbalancePercent;
  std::ranges::sort(chains_, {}, [](const Chain& chain) {
    return std::tuple(chain.grade, chain.head, chain.id.value);
  });
  index();
}

const ReplicaOst* ChainPlacer::findOst(uint32_t index) const {
  const auto found = std::ranges::lower_bound(
      osts_, index, {}, [](const ReplicaOst& ost) { return ost.space.index; });
  return found != osts_.end() && found->space.index == index ? &*found : nullptr;
}

ChainPlacer::Chain ChainPlacer::assess(const ChainRow& row) const {
  Chain chain{.id = row.id, .members = {}};
  size_t serving = 0;
  bool full = false;
  for (const ChainMember& member : row.members) {
    chain.members.push_back(member.ost);
    const ReplicaOst* ost = findOst(member.ost);
    if (ost == nullptr || ost->lost) continue;
    if (!ost->space.eligible && !member.leaving) return chain;
    if (!ost->space.active || !member.getsChanges()) continue;
    full |= lacksSpaceForReplicas(ost->space);
    chain.availableBytes = std::min(chain.availableBytes, ost->space.availableBytes);
    if (member.serves() && serving++ == 0) chain.head = member.ost;
  }
  if (serving == 0 || serving + 1 < row.copies()) return chain;
  if (full)
    chain.grade = Grade::kFull;
  else if (serving == row.members.size() && serving >= row.copies())
    chain.grade = Grade::kHealthy;
  else
    chain.grade = Grade::kDegraded;
  return chain;
}

void ChainPlacer::index() {
  for (size_t i = 0; i < chains_.size(); ++i) {
    const Chain& chain = chains_[i];
    for (uint32_t ost : chain.members) byMember_[ost].push_back(i);
    if (chain.grade == Grade::kFull) continue;
    Tier& tier = chain.grade == Grade::kHealthy ? healthy_ : degraded_;
    if (tier.groups.empty() || tier.groups.back().head != chain.head)
      tier.groups.push_back({.head = chain.head, .begin = i});
    tier.groups.back().end = i + 1;
    const uint64_t weight = balanced_ ? 1 : (chain.availableBytes / kMiB) + 1;
    tier.lottery.add(i, weight);
    const std::string& node = findOst(chain.head)->node;
    if (chain.grade == Grade::kHealthy && !node.empty()) byNode_[node].add(i, weight);
  }
}

// Member moves can leave an OST first in no chain. Then a chain in which it comes later is taken.
const ChainPlacer::Chain* ChainPlacer::chooseNamed(uint32_t ost, uint64_t turn,
                                                   const Choice& choice) const {
  const auto found = byMember_.find(ost);
  if (found == byMember_.end()) return nullptr;
  const auto rank = [&](const Chain& chain) {
    return std::tuple(chain.members.front() != ost, chain.grade, choice.overlap(chain));
  };
  Lottery best;
  for (size_t position : found->second) {
    if (!best.chains.empty()) {
      const auto order = rank(chains_[position]) <=> rank(chains_[best.chains.front()]);
      if (order > 0) continue;
      if (order < 0) best = {};
    }
    best.add(position, 1);
  }
  return &chains_[best.draw(turn)];
}

// The group's chain with the least overlap; of equals, the first from `start` on.
const ChainPlacer::Chain& ChainPlacer::bestOf(const Group& group, size_t start,
                                              const Choice& choice) const {
  const size_t size = group.end - group.begin;
  const Chain* best = nullptr;
  size_t least = SIZE_MAX;
  for (size_t i = 0; i < size && least != 0; ++i) {
    const Chain& chain = chains_[group.begin + ((start + i) % size)];
    if (const size_t overlap = choice.overlap(chain); overlap < least) {
      least = overlap;
      best = &chain;
    }
  }
  return *best;
}

// Adds chains with distinct heads until there are `count`, or every head of the tier is taken.
void ChainPlacer::fill(const Tier& tier, size_t count, uint64_t turn, Choice& choice) const {
  const size_t heads = tier.groups.size();
  const auto consider = [&](const Group& group, size_t start, size_t overlapMax) {
    if (choice.hasHead(group.head)) return;
    const Chain& chain = bestOf(group, start, choice);
    if (choice.overlap(chain) <= overlapMax) choice.take(chain);
  };
  const auto considerInOrder = [&](size_t step, size_t overlapMax) {
    consider(tier.groups[(turn + step) % heads], turn / heads, overlapMax);
  };
  const auto considerByWeight = [&](size_t step, size_t overlapMax) {
    const size_t drawn = tier.lottery.draw(turn + (step * step));
    const Group& group = *std::ranges::upper_bound(tier.groups, drawn, {}, &Group::end);
    consider(group, drawn - group.begin, overlapMax);
  };
  const size_t searched = std::min(heads, kHeadsSearched * (count + 1));
  for (size_t overlapMax = 0; overlapMax < kCopiesMax; ++overlapMax) {
    for (size_t step = 0; step < searched && choice.chains.size() < count; ++step) {
      if (balanced_)
        considerInOrder(step, overlapMax);
      else
        considerByWeight(step, overlapMax);
    }
  }
  for (size_t step = 0; step < heads && choice.chains.size() < count; ++step)
    considerInOrder(step, SIZE_MAX);
}

Result<std::vector<ChainId>> ChainPlacer::chooseChains(const Component& component, uint64_t turn,
                                                       std::string_view node) const {
  auto named = component.ostList;
  if (named.empty() && component.stripeOffset != kAnyOst) named.push_back(component.stripeOffset);
  if (std::ranges::any_of(named, [&](uint32_t ost) { return findOst(ost) == nullptr; }))
    return Errno(EINVAL);
  Choice choice;
  for (uint32_t ost : named) {
    const Chain* chain = chooseNamed(ost, turn, choice);
    if (chain == nullptr) return Errno(EAGAIN);
    choice.take(*chain);
  }
  if (const auto local = byNode_.find(node); named.empty() && local != byNode_.end())
    choice.take(chains_[local->second.draw(turn)]);
  const size_t count = std::min(component.stripeCount, kStripesMax);  // also for kStripeCountAll
  fill(healthy_, count, turn, choice);
  fill(degraded_, count, turn, choice);
  if (choice.chains.empty()) return Errno(anyFull_ ? ENOSPC : EAGAIN);
  return std::move(choice.chains);
}

}  // namespace trainfs::striping
