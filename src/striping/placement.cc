#include "striping/placement.h"

#include <algorithm>
#include <numeric>

#include "striping/layout.h"

namespace trainfs::striping {
namespace {

// What many clients write between two reports of an OST should still find room.
constexpr uint64_t kSpareBytes = kGiB, kSpareFiles = 65536;

bool isScarce(uint64_t left, uint64_t total, uint64_t spare) {
  return left < total / 100 + 1 && left < spare;
}

// Where the file of this turn starts, of n OSTs. Each file goes on where the one before stopped,
// and when that comes back to the start too early, one position further: n turns start once on each
// OST.
size_t roundRobinStart(uint64_t turn, size_t count, size_t n) {
  size_t common = std::gcd(count, n);
  uint64_t round = turn / (n / common) % common;
  return (turn % n * count + round) % n;
}

uint64_t mix(uint64_t value) {  // splitmix64's finaliser
  value += 0x9e3779b97f4a7c15u;
  value = (value ^ (value >> 30)) * 0xbf58476d1ce4e5b9u;
  value = (value ^ (value >> 27)) * 0x94d049bb133111ebu;
  return value ^ (value >> 31);
}

}  // namespace

bool lacksBytes(const OstSpace& ost) {
  return isScarce(ost.availableBytes, ost.totalBytes, kSpareBytes);
}

bool lacksInodes(const OstSpace& ost) {
  return ost.files > 0 && isScarce(ost.freeFiles, ost.files, kSpareFiles);
}

bool isUsable(const OstSpace& ost) {
  return ost.active && ost.eligible && ost.totalBytes > 0 && !lacksBytes(ost) && !lacksInodes(ost);
}

Placer::Placer(const std::vector<OstSpace>& osts, uint64_t imbalancePercent) {
  auto sorted = osts;
  std::ranges::sort(sorted, {}, &OstSpace::index);
  uint64_t least = UINT64_MAX, most = 0;
  for (const OstSpace& ost : sorted) {
    known_.push_back(ost.index);
    anyServes_ |= ost.active && ost.eligible;
    if (!isUsable(ost)) continue;
    usable_.push_back(ost.index);
    // MiB, so that the sum of 65,536 OSTs of any size cannot overflow.
    firstTickets_.push_back(firstTickets_.back() + ost.availableBytes / kMiB + 1);
    least = std::min(least, ost.availableBytes);
    most = std::max(most, ost.availableBytes);
  }
  balanced_ = usable_.empty() || most - least <= most / 100 * imbalancePercent;
}

// `count` usable OSTs that follow each other cyclically from position `start`.
std::vector<ChainId> Placer::following(size_t start, size_t count) const {
  std::vector<ChainId> chains;
  for (size_t i = 0; i < count; i++) chains.push_back({usable_[(start + i) % usable_.size()]});
  return chains;
}

// Draws without putting back; the chance of each is its share of the free space that is left.
std::vector<ChainId> Placer::weighted(size_t count, uint64_t turn) const {
  auto weight = [&](size_t position) {
    return firstTickets_[position + 1] - firstTickets_[position];
  };
  uint64_t total = firstTickets_.back();
  std::vector<size_t> drawn;  // positions, ascending
  std::vector<ChainId> chains;
  uint64_t random = turn;
  while (chains.size() < count) {
    random = mix(random);
    // Multiples of the golden ratio spread evenly, so a few consecutive files do not pile up.
    const unsigned __int128 fraction = chains.empty() ? turn * 0x9e3779b97f4a7c15u : random;
    auto ticket = static_cast<uint64_t>(fraction * total >> 64);
    auto next = drawn.begin();
    for (; next != drawn.end() && firstTickets_[*next] <= ticket; ++next) ticket += weight(*next);
    size_t position = std::ranges::upper_bound(firstTickets_, ticket) - firstTickets_.begin() - 1;
    drawn.insert(next, position);
    chains.push_back({usable_[position]});
    total -= weight(position);
  }
  return chains;
}

Result<std::vector<ChainId>> Placer::chooseChains(const Component& component, uint64_t turn) const {
  if (!component.ostList.empty()) {
    std::vector<ChainId> chains;
    for (uint32_t index : component.ostList) {
      if (!std::ranges::binary_search(known_, index)) return Errno(EINVAL);
      chains.push_back({index});
    }
    return chains;
  }
  size_t wanted = std::min(component.stripeCount, kStripesMax);  // also for kStripeCountAll
  if (uint32_t first = component.stripeOffset; first != kAnyOst) {
    if (!std::ranges::binary_search(known_, first)) return Errno(EINVAL);
    auto [same, next] = std::ranges::equal_range(usable_, first);
    size_t others = usable_.size() - (next - same);
    auto chains = following(next - usable_.begin(), std::min(wanted - 1, others));
    chains.insert(chains.begin(), ChainId{first});
    return chains;
  }
  if (usable_.empty()) return Errno(ENOSPC);
  size_t count = std::min(wanted, usable_.size());
  if (balanced_) return following(roundRobinStart(turn, count, usable_.size()), count);
  return weighted(count, turn);
}

Result<Layout> place(Layout layout, const std::vector<OstSpace>& osts, uint64_t turn) {
  const Placer placer(osts);
  if (layout.components.empty()) layout.components = defaultLayout().components;
  layout.generation = std::max(layout.generation, 1u);
  Component& first = layout.components[0];
  if (first.instantiated() || first.isOnMdt() || !placer.anyServes()) return layout;
  auto chains = placer.chooseChains(first, turn);
  if (!chains) return chains.error();
  setChains(first, std::move(*chains));
  return layout;
}

void setChains(Component& component, std::vector<ChainId> chains) {
  component.stripeCount = static_cast<uint32_t>(chains.size());
  component.exists.assign(chains.size(), false);
  component.chains = std::move(chains);
}

Layout defaultLayout() {
  Component component;
  component.stripeBytes = kDefaultStripeBytes;
  return {.generation = 1, .components = {component}};
}

}  // namespace trainfs::striping
