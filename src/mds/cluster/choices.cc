#include "mds/cluster/choices.h"

#include <algorithm>
#include <utility>

#include "mds/model/records.h"
#include "mds/namespace/inode_numbers.h"
#include "striping/pools.h"

namespace trainfs::mds {

namespace {

constexpr int64_t kFirstSecond = 1'767'225'600;  // 2026 began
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

// A directory's default layout may name an OST that has been declared lost since.
void dropLostOsts(Component& component, const OstTable& osts) {
  auto isLost = [&](uint32_t index) { return osts.isLost(index); };
  if (std::ranges::any_of(component.ostList, isLost)) component.ostList.clear();
  if (isLost(component.stripeOffset)) component.stripeOffset = kAnyOst;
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

Result<Layout> Choices::place(const Layout& requested) {
  auto layout = requested;
  for (auto& component : layout.components) dropLostOsts(component, osts_);
  if (osts_.settling()) return striping::place(layout, {}, turn_);
  auto pool = layout.components.empty() ? std::string() : layout.components[0].pool;
  auto placed = placerFor(pool).place(layout, turn_++);
  if (!placed && placed.error() == Errno(ENOSPC)) return layout;
  return placed;
}

Result<std::vector<ChainId>> Choices::chains(const Component& component) {
  return placerFor(component.pool).chooseChains(component, turn_++);
}

bool Choices::mustWait(const Component& component) const {
  if (osts_.settling()) return true;
  if (placerFor(component.pool).anyServes()) return false;
  // Waiting cannot help a pool whose OSTs are all lost.
  const auto* pool = striping::findPool(osts_.config().pools, component.pool);
  return pool == nullptr || pool->osts.empty() ||
         !std::ranges::all_of(pool->osts, [&](uint32_t index) { return osts_.isLost(index); });
}

const striping::Placer& Choices::placerFor(const std::string& pool) const {
  if (std::exchange(placersVersion_, osts_.spaceVersion()) != osts_.spaceVersion())
    placers_.clear();
  auto& config = osts_.config();
  std::string name = striping::findPool(config.pools, pool) != nullptr ? pool : "";
  if (auto found = placers_.find(name); found != placers_.end()) return found->second;
  auto osts = osts_.space();
  striping::keepToPool(osts, config.pools, name);
  auto imbalancePercent = config.valueOf(kQosThreshold, striping::kImbalancePercent);
  return placers_.try_emplace(name, osts, imbalancePercent).first->second;
}

}  // namespace trainfs::mds
