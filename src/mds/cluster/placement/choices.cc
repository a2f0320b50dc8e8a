#include "mds/cluster/placement/choices.h"

#include <algorithm>
#include <utility>

#include "mds/cluster/placement/encoded_placement.h"
#include "mds/cluster/placement/placers.h"
#include "mds/state/model/keys.h"
#include "mds/state/model/records.h"
#include "mds/state/namespace/inode_numbers.h"
#include "striping/copies.h"
#include "trainfs/base/logging.h"
#include "trainfs/base/clock_skew.h"

namespace trainfs::mds {

namespace {

constexpr int64_t kPlacementWarningSeconds = 60;

// A layout may name an OST that has been drained, removed or declared lost since.
void dropGoneOsts(Component& component, const OstTable& osts) {
  striping::dropNamedOsts(component, [&](uint32_t index) {
    return osts.isLost(index) || osts.config().isDraining(index);
  });
}

// A component with a list of OSTs needs as many chains, even if placement has ignored the list.
void repeatToFit(std::vector<ChainId>& chains, const Component& component) {
  for (size_t i = 0; chains.size() < component.ostList.size(); ++i) chains.push_back(chains[i]);
}

}  // namespace

Choices::Choices(const View& view, const OstTable& osts, std::function<Time()> wallClock)
    : osts_(osts),
      wallClock_(std::move(wallClock)),
      clock_({.wall = wallClock_,
              .steady = [] { return std::chrono::steady_clock::now().time_since_epoch(); },
              .hasVoters = [&osts] { return !osts.all().empty(); }},
             lastCommandTime(view)),
      last_(lastCommandTime(view)),
      nextInode_(leastInode(view, std::max(last_, wallClock_())).value),
      // Files made one after another start at different OSTs over restarts, too.
      placers_(std::make_unique<Placers>(osts, wallClock_, nextInode_)) {}

Choices::~Choices() = default;

Time Choices::now() {
  const Time time = clock_.now();
  // Without an OST, no other node has confirmed the time.
  if (isFarAhead(last_, time) && !osts_.all().empty()) stepBack(time);
  // A snapshot relies on every change giving the inode another ctime.
  last_ = std::max(nextNanosecond(last_), time);
  return last_;
}

void Choices::stepBack(Time time) {
  const int64_t seconds = last_.seconds - time.seconds;
  if (osts_.map().featureLevel >= kLevelClockSteps) {
    spdlog::warn("the time of this MDT was {} s ahead of the clocks; setting it back", seconds);
    last_ = time;
  } else if (!std::exchange(warnedOfTime_, true)) {
    spdlog::warn("file times are {} s ahead of the clocks; run 'tfs upgrade' to let them go back",
                 seconds);
  }
}

InodeId Choices::newInode() {
  return InodeId{nextInode_++};
}

void Choices::skipInodes(InodeId next) {
  nextInode_ = std::max(nextInode_, next.value);
}

Result<Layout> Choices::place(const Layout& requested, std::string_view node) {
  auto layout = requested;
  layout.released = false;
  if (layout.components.empty()) layout.components = striping::defaultLayout().components;
  for (auto& component : layout.components) dropGoneOsts(component, osts_);
  layout.generation = std::max(layout.generation, 1U);
  auto& first = layout.components[0];
  if (osts_.settling() || first.instantiated() || first.isOnMdt()) return layout;
  auto chosen = choose(first, node);
  if (!chosen && chosen.error() == Errno(EINVAL)) return chosen.error();
  if (chosen) striping::setChains(first, *std::move(chosen));
  return layout;
}

Result<std::vector<ChainId>> Choices::chains(const Component& stored, std::string_view node) {
  if (osts_.settling()) return Errno(EAGAIN);
  auto component = stored;
  dropGoneOsts(component, osts_);
  auto chosen = choose(component, node);
  if (chosen) repeatToFit(*chosen, stored);
  return chosen;
}

Result<std::vector<ChainId>> Choices::choose(Component& component, std::string_view node) {
  const Pool* pool = usablePool(osts_.config(), component.pool);
  const uint32_t copies = copiesFor(component);
  if (copies == 1 && awaitsOsts(pool)) return Errno(EAGAIN);
  Component asked = component;
  // An OST that has left the pool heads none of its chains.
  striping::dropNamedOsts(asked, [&](uint32_t index) {
    return copies > 1 && osts_.find(index) != nullptr && !isInPool(pool, index);
  });
  auto choice = placers_->chooseNew({asked, pool, copies, node});
  if (!choice) {
    if (copies > 1 && placers_->domainsOf(pool) < copies) warnOfTooFewNodes(pool, copies);
    return choice.error();
  }
  if (choice->pool != pool) component.pool = nameOfPool(choice->pool);
  repeatToFit(choice->chains, component);
  return std::move(choice->chains);
}

void Choices::warnOfTooFewNodes(const Pool* pool, uint32_t copies) {
  const int64_t seconds = wallClock_().seconds;
  if (std::abs(seconds - warnedSeconds_) < kPlacementWarningSeconds) return;
  warnedSeconds_ = seconds;
  spdlog::warn(
      "cannot place a file with {} copies: {} has only {} storage nodes, so writes fail with "
      "ENOSPC; add a node, or lower the copies of the directory or pool",
      copies, describePool(pool), placers_->domainsOf(pool));
}

Placement Choices::placeFor(const Component& component, const PlacementWish& wish) {
  if (osts_.settling()) return {.error = EAGAIN, .message = "the OSTs are not up yet; try again"};
  const uint32_t copies =
      component.instantiated() ? copiesOf(component.chains.front()) : copiesFor(component);
  return placeSized(*placers_, component, copies, wish);
}

Placement Choices::placeEncoded(const Component& component, ParityCode code,
                                const PlacementWish& wish) {
  if (osts_.settling()) return {.error = EAGAIN, .message = "the OSTs are not up yet; try again"};
  if (auto refused = admitCode(code, component.pool); refused.error != 0) return refused;
  return placeOnGroups(*placers_, component, code, wish);
}

Placement Choices::admitCode(ParityCode code, const std::string& pool) const {
  return admitCodeIn(osts_, code, pool);
}

Placement Choices::admitParitySetting(const Layout& layout) const {
  return layout.parity ? admitCode(layout.parity, layout.components.back().pool) : Placement{};
}

void Choices::noteFull(ChainId chain) {
  placers_->noteFull(chain);
}

void Choices::moveEnded(InodeId file) {
  placers_->release(file);
}

void Choices::dropEndedMoves(const View& view) {
  placers_->releaseEnded([&](InodeId file) { return view.get(moveKey(file)).has_value(); });
}

Status Choices::admitCopies(Layout& layout) const {
  const bool replicates = osts_.map().featureLevel >= kLevelReplication;
  for (auto& component : layout.components) {
    if (component.isOnMdt() || (component.copies == 1 && !replicates)) component.copies = 0;
    if (component.copies <= 1) continue;
    if (!replicates) return Errno(EOPNOTSUPP);
    if (component.copies > placers_->domainsOf(usablePool(osts_.config(), component.pool)))
      return Errno(ERANGE);
  }
  return Done{};
}

uint32_t Choices::copiesFor(const Component& component) const {
  const auto& config = osts_.config();
  const auto most = static_cast<uint32_t>(config.valueOf(kDefaultCopies, 1));
  const uint32_t domains = most == 1 ? 1 : placers_->domainsOf(usablePool(config, component.pool));
  return striping::copiesFor(component, config.pools, most, domains);
}

bool Choices::awaitsOsts(const Pool* pool) const {
  if (placers_->anyServes(pool)) return false;
  // Waiting cannot help a pool whose OSTs are all lost or draining.
  return pool == nullptr || !std::ranges::all_of(pool->osts, [&](uint32_t index) {
           return osts_.isLost(index) || osts_.config().isDraining(index);
         });
}

}  // namespace trainfs::mds
