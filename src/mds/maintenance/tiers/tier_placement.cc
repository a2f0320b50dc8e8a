// How TierService chooses the pools of new files.
#include <algorithm>
#include <cerrno>

#include "mds/cluster/placement/choices.h"
#include "mds/cluster/services/mdt_table.h"
#include "mds/maintenance/tiers/tier_service.h"
#include "mds/state/namespace/directory.h"
#include "mds/state/namespace/inodes.h"
#include "striping/layout.h"
#include "tiering/rule_match.h"

namespace trainfs::mds {

std::optional<kj::Promise<void>> TierService::fetchPathOf(InodeId directory) {
  if (!table_.any() || !parts_.mdts.several() || !table_.hasPathRules()) return std::nullopt;
  const auto stale = paths_.find(*parts_.store.snapshot(), directory, true).stale;
  if (!stale) return std::nullopt;
  return paths_.fetch(*stale);
}

void TierService::applyRules(Layout& layout, InodeId directory, std::string_view name,
                             std::optional<uint64_t> sizeBytes, std::optional<Tier> ownPin) {
  if (std::ranges::none_of(layout.components, tiering::leavesPlacementOpen)) return;
  const auto found = paths_.find(*parts_.store.snapshot(), directory, table_.hasPathRules());
  const auto pin = ownPin ? ownPin : found.pin;
  const auto pools = table_.poolsForNewFiles();
  const auto& rules = table_.rules();
  std::vector<const tiering::Rule*> matching;
  if (!pin) matching = tiering::DirectoryRules(rules, found.path).matching(name);
  Layout placed = layout;
  tiering::applyRules(placed, matching, pin ? pin : rules.newFiles, sizeBytes, pools);
  // The copies that the user has asked for matter more than the tier.
  if (parts_.choices.admitCopies(placed) && striping::checkLayout(placed).empty())
    layout = std::move(placed);
}

void TierService::applyRules(Layout& layout, const InodeRecord& file,
                             std::optional<uint64_t> sizeBytes) {
  std::string name;
  std::optional<Tier> pin;
  {
    const auto view = parts_.store.snapshot();
    if (const auto entry = entryAt(*view, {file.parent, EntryPlace::fromCookie(file.place)}))
      name = parseEntryKey(entry->key).name;
    pin = pinOf(*view, file);
  }
  applyRules(layout, file.parent, name, sizeBytes, pin);
}

void TierService::place(Layout& layout, InodeId directory, std::string_view name) {
  if (table_.any()) applyRules(layout, directory, name, std::nullopt, std::nullopt);
}

void TierService::place(Layout& layout, InodeId file, std::optional<uint64_t> sizeBytes) {
  if (!table_.any()) return;
  const auto record = findInode(*parts_.store.snapshot(), file);
  if (record) applyRules(layout, *record, sizeBytes);
}

bool TierService::needsNames(InodeId directory) {
  if (!table_.any()) return false;
  const auto view = parts_.store.snapshot();
  const auto layout = inheritedLayout(*view, directory, parts_.mdts.rootLayout());
  if (std::ranges::none_of(layout.components, tiering::leavesPlacementOpen)) return false;
  const auto found = paths_.find(*view, directory, table_.hasPathRules());
  return !found.pin && tiering::DirectoryRules(table_.rules(), found.path).dependsOnName();
}

Result<Layout> TierService::layoutForSize(InodeId file, uint64_t sizeBytes) {
  const auto record = loadInode(*parts_.store.snapshot(), file);
  if (!record) return record.error();
  if (!record->isRegular()) return Errno(EINVAL);
  const Layout present = decodeLayoutOf(*record);
  // `tfs setstripe` on a file raises its generation.
  if (!table_.any() || present.generation > 1 || record->parent == kNoInode) return Errno(EEXIST);
  Layout layout =
      inheritedLayout(*parts_.store.snapshot(), record->parent, parts_.mdts.rootLayout());
  Layout withoutSize = layout;
  applyRules(withoutSize, *record, std::nullopt);
  applyRules(layout, *record, sizeBytes);
  if (layout == withoutSize) return Errno(EEXIST);
  return layout;
}

}  // namespace trainfs::mds
