#include "mds/maintenance/tiers/tier_table.h"

#include <algorithm>
#include <utility>

#include "striping/layout.h"
#include "striping/pools.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {

using tiering::indexOf;
using tiering::PerTier;
using tiering::TierSpace;

bool TierTable::tracksHeat() const {
  return osts_.map().featureLevel >= kLevelRelocation && tiering::tracksHeat(osts_.config());
}

const tiering::Rules& TierTable::rules() {
  refresh();
  return rules_;
}

bool TierTable::hasPathRules() {
  refresh();
  return hasPathRules_;
}

bool TierTable::isTiered(const std::string& pool) const {
  return std::ranges::count(osts_.config().tiers, pool, &PoolTier::pool) != 0;
}

void TierTable::refresh() {
  const ClusterConfig& config = osts_.config();
  if (std::exchange(configVersion_, config.version) == config.version) return;
  auto decoded = tiering::decodeRules(config.tierRules);
  if (!decoded) spdlog::error("the stored tier rules are corrupt; run `tfs tier load` again");
  rules_ = std::move(decoded).value_or(tiering::Rules{});
  hasPathRules_ =
      std::ranges::any_of(rules_.rules, [](const auto& rule) { return !rule.paths.empty(); });
  spaceVersion_ = 0;
  ostTiers_.clear();
  for (const PoolTier& each : config.tiers) {
    const Pool* pool = striping::findPool(config.pools, each.pool);
    if (pool == nullptr) continue;
    // `tfs pool add` can put an OST into two tiers later. It then counts for the faster one.
    for (const uint32_t ost : pool->osts) {
      Tier& tier = ostTiers_.try_emplace(ost, each.tier).first->second;
      tier = std::min(tier, each.tier);
    }
  }
}

PerTier<TierSpace> TierTable::space() {
  refresh();
  const ClusterConfig& config = osts_.config();
  const auto usableSpace = [&](uint32_t index, Tier tier) -> Space {
    const Ost* ost = osts_.find(index);
    if (ost == nullptr || !ost->active || config.isDraining(index)) return {};
    return ostTiers_.at(index) == tier ? ost->space : Space{};
  };
  PerTier<TierSpace> all;
  PerTier<uint64_t> mostAvailable{};
  for (const PoolTier& each : config.tiers) {
    const Pool* pool = striping::findPool(config.pools, each.pool);
    // A pool whose OSTs all belong to a faster tier could never hold a file of this one.
    const auto isOwn = [&](uint32_t ost) { return ostTiers_.at(ost) == each.tier; };
    if (pool == nullptr || pool->osts.empty() || !std::ranges::all_of(pool->osts, isOwn)) continue;
    uint64_t available = 0;
    for (const uint32_t ost : pool->osts) available += usableSpace(ost, each.tier).availableBytes;
    const size_t i = indexOf(each.tier);
    if (all[i].exists() && available <= mostAvailable[i]) continue;
    all[i].pool = each.pool;
    mostAvailable[i] = available;
  }
  for (const auto& [ost, tier] : ostTiers_) {
    const Space space = usableSpace(ost, tier);
    all[indexOf(tier)].totalBytes += space.totalBytes;
    all[indexOf(tier)].usedBytes +=
        space.totalBytes - std::min(space.availableBytes, space.totalBytes);
  }
  return all;
}

PerTier<std::string> TierTable::poolsForNewFiles() {
  refresh();
  if (std::exchange(spaceVersion_, osts_.spaceVersion()) != osts_.spaceVersion()) space_ = space();
  PerTier<std::string> pools;
  for (const Tier tier : tiering::kTiers) {
    pools[indexOf(tier)] = space_[indexOf(tier)].pool;
    if (osts_.settling()) continue;
    for (const Tier choice : {tier, Tier::kWarm, Tier::kCold, Tier::kHot}) {
      const TierSpace& space = space_[indexOf(choice)];
      if (!space.exists() || space.totalBytes == 0) continue;
      pools[indexOf(tier)] = space.pool;
      break;
    }
  }
  return pools;
}

// A chain from before the tiers, or of no pool, can have its copies on several.
std::optional<Tier> TierTable::tierOf(ChainId chain) const {
  const auto tierOfOst = [&](uint32_t ost) {
    const auto found = ostTiers_.find(ost);
    return found == ostTiers_.end() ? std::nullopt : std::optional(found->second);
  };
  if (!isReplicated(chain)) return tierOfOst(chain.value);
  const ChainRow* row = osts_.chain(chain);
  if (row == nullptr || row->members.empty()) return std::nullopt;
  const auto tier = tierOfOst(row->members.front().ost);
  const auto agrees = [&](const ChainMember& member) { return tierOfOst(member.ost) == tier; };
  return std::ranges::all_of(row->members, agrees) ? tier : std::nullopt;
}

TierTable::Location TierTable::locate(const Attributes& file, const Layout& layout) {
  refresh();
  PerTier<double> onTier{};
  double bytes = 0, withCopies = 0;
  for (const auto& placed : striping::objectsOf(file.inode, layout, false)) {
    // The extra byte locates an empty file by its chains.
    const auto objectBytes =
        static_cast<double>(1 + striping::objectSize(layout, placed.object.component,
                                                     placed.object.stripe, file.sizeBytes));
    bytes += objectBytes;
    withCopies += objectBytes * static_cast<double>(storedBytes(placed.chain, kGiB)) / kGiB;
    if (const auto tier = tierOf(placed.chain)) onTier[indexOf(*tier)] += objectBytes;
  }
  if (bytes == 0) return {};
  const double used = static_cast<double>(std::min(file.usedBytes, kFileBytesMax / kCopiesMax));
  Location location{.storedBytes = static_cast<uint64_t>(used * (withCopies / bytes))};
  for (const Tier tier : tiering::kTiers)
    if (onTier[indexOf(tier)] * 8 >= bytes * 7) location.tier = tier;
  return location;
}

}  // namespace trainfs::mds
