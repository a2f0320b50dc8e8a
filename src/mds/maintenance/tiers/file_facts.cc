#include "mds/maintenance/tiers/file_facts.h"

#include <algorithm>

#include "mds/state/namespace/directory.h"
#include "mds/state/namespace/inodes.h"

namespace trainfs::mds {
namespace {

int64_t unixMilliseconds(Time time) {
  constexpr int64_t kSecondsMax = INT64_MAX / 2000;
  return (std::clamp(time.seconds, -kSecondsMax, kSecondsMax) * 1000) +
         (time.nanoseconds / 1'000'000);
}

}  // namespace

FactFinder::FactFinder(const View& view, TierTable& tiers, const DirectoryPaths& paths,
                       const HeatTable& heat, const std::string& rootLayout)
    : view_(view),
      tiers_(tiers),
      paths_(paths),
      heat_(heat),
      storedHeat_(view),
      rootLayout_(rootLayout),
      clock_(heat.clock()),
      rulesPin_(std::ranges::any_of(tiers.rules().rules, &tiering::Rule::pin)) {}

const FactFinder::Directory& FactFinder::directoryOf(InodeId inode) {
  const auto [entry, isNew] = directories_.try_emplace(inode);
  Directory& directory = entry->second;
  if (!isNew) return directory;
  const bool wantsPath = rulesPin_ && tiers_.hasPathRules();
  const auto found = paths_.find(view_, inode, wantsPath);
  if (found.stale) stale_.push_back(*found.stale);
  directory.pin = found.pin;
  if (!rulesPin_ || found.pin) return directory;
  // The rules did not place the files of a directory whose layout names its own pool.
  const auto layout = inheritedLayout(view_, inode, rootLayout_);
  if (std::ranges::none_of(layout.components, tiering::leavesPlacementOpen)) return directory;
  directory.rules.emplace(tiers_.rules(), found.path);
  directory.pathIsMissing = wantsPath && !found.path;
  return directory;
}

void FactFinder::findPin(const InodeRecord& file, tiering::FileFacts& facts) {
  facts.pin = pinOf(view_, file);
  if (facts.pin || file.parent == kNoInode) return;
  const Directory& directory = directoryOf(file.parent);
  facts.pin = directory.pin;
  if (!directory.rules) return;
  std::string name;
  bool isKnown = !directory.pathIsMissing;
  if (directory.rules->dependsOnName()) {
    const auto entry = entryAt(view_, {file.parent, EntryPlace::fromCookie(file.place)});
    if (entry) name = parseEntryKey(entry->key).name;
    isKnown = isKnown && entry.has_value();
  }
  // A rule may pin it, so it must not move by its heat.
  facts.exempt = facts.exempt || !isKnown;
  const auto* rule = tiering::ruleForSize(directory.rules->matching(name), facts.sizeBytes);
  if (rule != nullptr && rule->pin && !facts.exempt) facts.pin = rule->tier;
}

tiering::FileFacts FactFinder::factsOf(const InodeRecord& file, const Layout& layout) {
  const Attributes& attributes = file.attributes;
  const auto location = tiers_.locate(attributes, layout);
  tiering::FileFacts facts{.inode = attributes.inode,
                           .generation = layout.generation,
                           .sizeBytes = attributes.sizeBytes,
                           .storedBytes = location.storedBytes,
                           .tier = location.tier};
  findPin(file, facts);
  const bool isPlacedByUser = std::ranges::any_of(layout.components, [&](const Component& each) {
    return !each.ostList.empty() || each.stripeOffset != kAnyOst ||
           (!each.pool.empty() && !tiers_.isTiered(each.pool));
  });
  if (isPlacedByUser) {
    // Only `tfs tier pin` overrides the user's choice; a rule does not.
    const bool hasOwnPin = pinOf(view_, file) || directoryOf(file.parent).pin;
    if (!hasOwnPin) facts.pin.reset();
    facts.exempt = !hasOwnPin;
  }
  if (!sessionsOf(view_, Relation::kWriter, facts.inode).empty()) facts.exempt = true;

  const auto plausibleMs = [&](Time time) {
    return clock_.isFromWrongClock(unixMilliseconds(time)) ? 0 : unixMilliseconds(time);
  };
  const int64_t observedSinceMs =
      std::max(tiers_.rules().trackedSinceMs, plausibleMs(attributes.btime));
  // Users can set mtime to any value, but not ctime.
  const int64_t writtenMs = plausibleMs(std::min(attributes.mtime, attributes.ctime));
  facts.ageHours = clock_.hoursSince(std::max(observedSinceMs, writtenMs));
  facts.rates = tiering::ratesOf(heat_.heatOf(storedHeat_, facts.inode),
                                 clock_.hoursSince(observedSinceMs), clock_);
  return facts;
}

}  // namespace trainfs::mds
