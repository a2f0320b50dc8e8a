#include "mds/maintenance/tiers/tier_service.h"

#include <algorithm>
#include <cerrno>
#include <set>
#include <utility>

#include "mds/cluster/services/config_service.h"
#include "mds/cluster/services/mdt_table.h"
#include "mds/maintenance/tiers/file_facts.h"
#include "mds/readers/readers.h"
#include "mds/readers/touch.h"
#include "mds/state/model/keys.h"
#include "mds/state/namespace/directory.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/paged_scan.h"
#include "mds/state/namespace/shares.h"
#include "mds/state/namespace/stored_heat.h"
#include "striping/layout.h"
#include "tiering/rule_file.h"
#include "trainfs/base/logging.h"

namespace trainfs::mds {
namespace {

constexpr size_t kLayoutBytesPerTierPage = 65'536 * sizeof(ChainId);
constexpr kj::Duration kTrackingRetryDelay = 10 * kj::SECONDS;

// Reads the records that readPage() needs; see readers/touch.h.
void touchTierPage(const View& view, InodeId after, bool needsNames) {
  ScanPage page({.recordsMax = kInodesPerTierPage, .skipsCorrupt = true});
  std::set<InodeId> parents;
  HeatReader heat(view);
  FileCursor(after).advance(view, page, [&](const InodeRecord& file) {
    const InodeId inode = file.attributes.inode;
    const Layout layout = decodeLayoutOf(file);
    if (!striping::anyExists(layout) || isFurtherHolder(view, inode, layout)) return;
    (void)pinOf(view, file);
    (void)heat.find(inode);
    (void)view.hasAny(byInodePrefix(Relation::kWriter, inode));
    if (needsNames) (void)entryAt(view, {file.parent, EntryPlace::fromCookie(file.place)});
    if (parents.insert(file.parent).second) touchPath(view, file.parent);
  });
}

}  // namespace

TierService::TierService(const PolicyParts& parts)
    : parts_(parts), table_(parts.osts), paths_(parts), heat_(parts, table_) {
  parts_.tasks.add(heat_.run());
  if (parts_.mdts.isHere(kRootInode)) parts_.tasks.add(followTracking());
}

int TierService::reportHeat(capnp::List<rpc::FileReads>::Reader reads) {
  if (readObserver_ && reads.size() <= tiering::kFilesPerReportMax)
    for (const auto file : reads) readObserver_(InodeId{file.getInode()});
  return heat_.report(reads);
}

bool TierService::hasBucketLinks() const {
  return parts_.osts.config().hasBucketLinks();
}

// Sets or clears the time since which heat is tracked. Returns whether that changed anything.
bool TierService::noteTracking(ClusterConfig& config) {
  auto rules = tiering::decodeRules(config.tierRules);
  if (config.tiers.empty() || !rules) return false;
  const bool tracks = tiering::tracksHeat(config);
  if (tracks == (rules->trackedSinceMs != 0) &&
      !heat_.clock().isFromWrongClock(rules->trackedSinceMs))
    return false;
  rules->trackedSinceMs = tracks ? heat_.clock().nowMs : 0;
  config.tierRules = tiering::encodeRules(*rules);
  return true;
}

// Without this, every file would look cold after the parameter `heat` was off for some days.
kj::Promise<void> TierService::followTracking() {
  for (;;) {
    co_await parts_.osts.changed();
    while (table_.any() && (table_.tracksHeat() != (table_.rules().trackedSinceMs != 0) ||
                            heat_.clock().isFromWrongClock(table_.rules().trackedSinceMs))) {
      const auto refusal = co_await parts_.config.change([this](ClusterConfig& config) {
        return noteTracking(config) ? Refusal{} : Refusal{EALREADY, {}};
      });
      if (refusal.error != 0) co_await parts_.timer.afterDelay(kTrackingRetryDelay);
    }
  }
}

kj::Promise<Refusal> TierService::load(std::vector<PoolTier> tiers, std::string rules) {
  if (!parts_.mdts.isHere(kRootInode)) co_return Refusal{EINVAL, "only MDT0000 stores the rules"};
  if (const auto level = parts_.osts.map().featureLevel; level < kLevelRelocation)
    co_return Refusal{EOPNOTSUPP, fmt::format("tiers need feature level {}, and the file system "
                                              "has level {}; run `tfs upgrade`",
                                              kLevelRelocation, level)};
  auto decoded = tiering::decodeRules(rules);
  if (!decoded) co_return Refusal{EINVAL, "the rules are malformed or need a newer MDS"};
  if (const auto level = parts_.osts.map().featureLevel;
      level < kLevelParity && tiering::hasParityRules(*decoded))
    co_return Refusal{EOPNOTSUPP, fmt::format("rules with parity need feature level {}, and the "
                                              "file system has level {}; run `tfs upgrade`",
                                              kLevelParity, level)};
  std::ranges::sort(tiers, {}, &PoolTier::pool);
  if (std::ranges::adjacent_find(tiers, {}, &PoolTier::pool) != tiers.end())
    co_return Refusal{EINVAL, "a pool is named twice"};
  const auto install = [&](ClusterConfig& config) -> Refusal {
    for (const PoolTier& each : tiers)
      if (auto wrong = tiering::checkPoolTier(each, tiers, config.pools); !wrong.empty())
        return {EINVAL, std::move(wrong)};
    const auto former = tiering::decodeRules(config.tierRules);
    decoded->trackedSinceMs = former ? former->trackedSinceMs : 0;
    config.tiers = tiers;
    config.tierRules = tiers.empty() ? std::string() : tiering::encodeRules(*decoded);
    noteTracking(config);
    return {};
  };
  auto refusal = co_await parts_.config.change(install);
  if (refusal.error == 0)
    spdlog::info("tier rules loaded: {} pools, {} rules", tiers.size(), decoded->rules.size());
  co_return refusal;
}

tiering::TierState TierService::state() {
  const auto& rules = table_.rules();
  return {rules.policy, table_.space(), table_.tracksHeat() && rules.trackedSinceMs != 0};
}

TierService::Page TierService::readPage(InodeId after, std::vector<Way::Above>& stale) {
  const auto view = parts_.store.snapshot();
  std::vector<InodeRecord> records;
  ScanPage limits({.recordsMax = kInodesPerTierPage, .workMax = kLayoutBytesPerTierPage});
  FileCursor files(after);
  files.advance(*view, limits, [&](InodeRecord& record) {
    limits.addWork(record.layout.size());
    if (record.attributes.links != 0) records.push_back(std::move(record));
  });
  Page page;
  page.next = files.position();
  FactFinder finder(*view, table_, paths_, heat_, parts_.mdts.rootLayout());
  for (const InodeRecord& record : records) {
    const Layout layout = decodeLayoutOf(record);
    if (!striping::anyExists(layout)) continue;
    if (isFurtherHolder(*view, record.attributes.inode, layout)) continue;
    page.files.push_back(finder.factsOf(record, layout));
    page.layouts.push_back(record.layout);
  }
  stale = finder.stale();
  return page;
}

kj::Promise<TierService::Page> TierService::scan(InodeId after) {
  const bool needsNames = std::ranges::any_of(table_.rules().rules, &tiering::Rule::pin);
  co_await parts_.readers.load([=](const View& view) { touchTierPage(view, after, needsNames); });
  std::vector<Way::Above> stale;
  auto page = readPage(after, stale);
  if (stale.empty()) co_return page;
  const auto keyOf = [](const Way::Above& above) {
    return std::pair(above.at.parent, above.at.place.cookie());
  };
  std::ranges::sort(stale, {}, keyOf);
  stale.erase(std::ranges::unique(stale, {}, keyOf).begin(), stale.end());
  auto fetches = kj::heapArrayBuilder<kj::Promise<void>>(stale.size());
  for (const auto& above : stale) fetches.add(paths_.fetch(above));
  co_await kj::joinPromises(fetches.finish());
  co_return readPage(after, stale);
}

Result<std::string> TierService::describeHeat(InodeId inode) {
  const auto view = parts_.store.snapshot();
  const auto record = loadInode(*view, inode);
  if (!record) return record.error();
  if (!record->isRegular()) return Errno(ENODATA);
  FactFinder finder(*view, table_, paths_, heat_, parts_.mdts.rootLayout());
  const auto facts = finder.factsOf(*record, decodeLayoutOf(*record));
  const auto name = [](std::optional<Tier> tier) { return tier ? tiering::nameOf(*tier) : "none"; };
  const tiering::Rates& rates = facts.rates;
  return fmt::format(
      "tracked={:d}\nreads_per_hour={:.4f}\nsustained_reads_per_hour={:.4f}\n"
      "bytes_per_hour={:.0f}\nrandom_share={:.2f}\nidle_hours={:.2f}\ntier={}\npin={}\n",
      table_.tracksHeat(), rates.recent, rates.sustained, rates.recentBytes, rates.randomShare,
      rates.idleHours, name(facts.tier), name(facts.pin));
}

}  // namespace trainfs::mds
