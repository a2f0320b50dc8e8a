#include "mds/cluster/choices.h"

#include <algorithm>
#include <set>
#include <utility>

#include "mds/model/records.h"
#include "mds/namespace/inode_numbers.h"
#include "striping/chain_placement.h"
#include "striping/copies.h"
#include "striping/pools.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {

namespace {

constexpr int64_t kFirstSecond = 1'767'225'600;  // 2026 began
constexpr int64_t kPlacementWarningSeconds = 60;
constexpr uint64_t kNumbersOfMdt = uint64_t{1} << 48;

// A number that no earlier start of this MDT can have come to, as long as it made less than so many
// inodes a second: if this is an older copy of it, the objects of what was made since are still on
// the OSTs, and a new file must not find them.
uint64_t leastInode(const View& view, Time now) {
  uint64_t next = mds::nextInode(view).value;
  if (now.seconds < kFirstSecond) return next;
  auto ticks = static_cast<uint64_t>(now.seconds - kFirstSecond) * kInodesPerSecond +
               now.nanoseconds * kInodesPerSecond / kNanosecondsPerSecond;
  return std::max(next, next / kNumbersOfMdt * kNumbersOfMdt + ticks);
}

// A layout may name an OST that has been declared lost since.
void dropLostOsts(Component& component, const OstTable& osts) {
  striping::dropNamedOsts(component, [&](uint32_t index) { return osts.isLost(index); });
}

// A component with a list of OSTs needs as many chains, even if placement has ignored the list.
void repeatToFit(std::vector<ChainId>& chains, const Component& component) {
  for (size_t i = 0; chains.size() < component.ostList.size(); ++i) chains.push_back(chains[i]);
}

bool isInPool(const Pool* pool, uint32_t ost) {
  return pool == nullptr || std::ranges::binary_search(pool->osts, ost);
}

std::string nameOfPool(const Pool* pool) {
  return pool == nullptr ? std::string() : pool->name;
}

uint32_t countDomains(const OstTable& osts, const Pool* pool) {
  const bool shareNodes = osts.config().valueOf(kCopiesShareNodes, 0) != 0;
  std::set<std::string> domains;
  for (const auto& [index, ost] : osts.all()) {
    if (ost.lost || !isInPool(pool, index)) continue;
    const auto& node = ost.record.node.empty() ? ost.record.host : ost.record.node;
    domains.insert(shareNodes ? std::to_string(index) : node);
    if (domains.size() == kCopiesMax) return kCopiesMax;
  }
  // A new MDT can learn of a chain before all its members have registered here.
  auto count = static_cast<uint32_t>(domains.size());
  const auto isUnknown = [&](const ChainMember& member) { return !osts.find(member.ost); };
  const auto name = nameOfPool(pool);
  for (const ChainRow& row : osts.map().chains)
    if (row.pool == name && std::ranges::any_of(row.members, isUnknown))
      count = std::max(count, row.copies());
  return count;
}

}  // namespace

Choices::Choices(const View& view, const OstTable& osts, std::function<Time()> wallClock)
    : osts_(osts),
      wallClock_(std::move(wallClock)),
      last_(lastCommandTime(view)),
      nextInode_(leastInode(view, now())) {
  // Files made one after another start at different OSTs over restarts, too.
  turn_ = nextInode_;
}

Time Choices::now() {
  last_ = std::max(last_, wallClock_());
  return last_;
}

InodeId Choices::newInode() {
  return InodeId{nextInode_++};
}

void Choices::skipInodes(InodeId next) {
  nextInode_ = std::max(nextInode_, next.value);
}

Result<Layout> Choices::place(const Layout& requested, std::string_view node) {
  auto layout = requested;
  if (layout.components.empty()) layout.components = striping::defaultLayout().components;
  for (auto& component : layout.components) dropLostOsts(component, osts_);
  if (osts_.settling()) return striping::place(layout, {}, turn_);
  auto& first = layout.components[0];
  if (uint32_t copies = copiesFor(first); copies > 1 && !first.instantiated()) {
    auto chosen = replicatedChains(first, copies, node);
    if (!chosen && chosen.error() == Errno(EINVAL)) return chosen.error();
    if (chosen) striping::setChains(first, *std::move(chosen));
    layout.generation = std::max(layout.generation, 1U);
    return layout;
  }
  auto placed = placerFor(first.pool).place(layout, turn_++);
  if (!placed && placed.error() == Errno(ENOSPC)) return layout;
  return placed;
}

Result<std::vector<ChainId>> Choices::chains(const Component& stored, std::string_view node) {
  if (osts_.settling()) return Errno(EAGAIN);
  auto component = stored;
  dropLostOsts(component, osts_);
  const uint32_t copies = copiesFor(component);
  if (copies == 1 && awaitsOsts(component.pool)) return Errno(EAGAIN);
  auto chosen = copies == 1 ? placerFor(component.pool).chooseChains(component, turn_++)
                            : replicatedChains(component, copies, node);
  if (chosen) repeatToFit(*chosen, stored);
  return chosen;
}

Result<std::vector<ChainId>> Choices::replicatedChains(Component component, uint32_t copies,
                                                       std::string_view node) {
  const Pool* pool = poolOf(component.pool);
  const Component asked = component;
  // An OST that has left the pool heads none of its chains.
  striping::dropNamedOsts(component, [&](uint32_t index) {
    return osts_.find(index) != nullptr && !isInPool(pool, index);
  });
  auto chosen = chainPlacerFor(pool, copies).chooseChains(component, turn_++, node);
  if (chosen) repeatToFit(*chosen, asked);
  if (chosen || chosen.error() != Errno(EAGAIN)) return chosen;
  const uint32_t domains = domainsOf(pool);
  if (domains >= copies) {
    osts_.wantChains(nameOfPool(pool), copies);
    return chosen;
  }
  if (const int64_t seconds = wallClock_().seconds;
      seconds >= warnedSeconds_ + kPlacementWarningSeconds) {
    warnedSeconds_ = seconds;
    spdlog::warn(
        "cannot place a file with {} copies: {} has only {} storage nodes, so writes fail with "
        "ENOSPC; add a node, or lower the copies of the directory or pool",
        copies, pool == nullptr ? "the file system" : "pool '" + pool->name + "'", domains);
  }
  return Errno(ENOSPC);
}

Status Choices::admitCopies(Layout& layout) const {
  const bool replicates = osts_.map().featureLevel >= kLevelReplication;
  for (auto& component : layout.components) {
    if (component.isOnMdt() || (component.copies == 1 && !replicates)) component.copies = 0;
    if (component.copies <= 1) continue;
    if (!replicates) return Errno(EOPNOTSUPP);
    if (component.copies > domainsOf(poolOf(component.pool))) return Errno(ERANGE);
  }
  return Done{};
}

uint32_t Choices::copiesFor(const Component& component) const {
  const auto& config = osts_.config();
  const auto most = static_cast<uint32_t>(config.valueOf(kDefaultCopies, 1));
  const uint32_t domains = most == 1 ? 1 : domainsOf(poolOf(component.pool));
  return striping::copiesFor(component, config.pools, most, domains);
}

bool Choices::awaitsOsts(const std::string& name) const {
  if (placerFor(name).anyServes()) return false;
  // Waiting cannot help a pool whose OSTs are all lost.
  const Pool* pool = poolOf(name);
  return pool == nullptr ||
         !std::ranges::all_of(pool->osts, [&](uint32_t index) { return osts_.isLost(index); });
}

const Pool* Choices::poolOf(const std::string& name) const {
  const Pool* pool = striping::findPool(osts_.config().pools, name);
  return pool == nullptr || pool->osts.empty() ? nullptr : pool;
}

void Choices::dropStaleCaches() const {
  if (std::exchange(placersVersion_, osts_.spaceVersion()) == osts_.spaceVersion()) return;
  placers_.clear();
  chainPlacers_.clear();
  domains_.clear();
}

const striping::Placer& Choices::placerFor(const std::string& pool) const {
  dropStaleCaches();
  auto& config = osts_.config();
  std::string name = nameOfPool(poolOf(pool));
  if (auto found = placers_.find(name); found != placers_.end()) return found->second;
  auto osts = osts_.space();
  striping::keepToPool(osts, config.pools, name);
  auto imbalancePercent = config.valueOf(kQosThreshold, striping::kImbalancePercent);
  return placers_.try_emplace(name, osts, imbalancePercent).first->second;
}

const striping::ChainPlacer& Choices::chainPlacerFor(const Pool* pool, uint32_t copies) const {
  dropStaleCaches();
  const auto name = nameOfPool(pool);
  auto& placer = chainPlacers_[{name, copies}];
  if (placer) return *placer;
  std::vector<striping::ReplicaOst> osts;
  for (auto space : osts_.space()) {
    const Ost& ost = *osts_.find(space.index);
    space.eligible = isInPool(pool, space.index);
    osts.push_back({space, ost.record.node, ost.lost});
  }
  placer = std::make_shared<striping::ChainPlacer>(
      osts_.map().chains, name, copies, std::move(osts),
      osts_.config().valueOf(kQosThreshold, striping::kImbalancePercent));
  return *placer;
}

uint32_t Choices::domainsOf(const Pool* pool) const {
  dropStaleCaches();
  auto [entry, isNew] = domains_.try_emplace(nameOfPool(pool));
  if (isNew) entry->second = countDomains(osts_, pool);
  return entry->second;
}

}  // namespace trainfs::mds
