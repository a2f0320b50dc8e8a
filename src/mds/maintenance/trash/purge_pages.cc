#include "mds/maintenance/trash/purge_pages.h"

#include <dirent.h>

#include <algorithm>
#include <functional>
#include <string_view>
#include <utility>

#include "mds/state/model/trash_keys.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/namespace/trash/kept_inodes.h"
#include "mds/state/namespace/trash/removed_names.h"
#include "striping/layout.h"

namespace trainfs::mds {
namespace {

constexpr size_t kPurgePageRecordsMax = 1024;
constexpr uint64_t kPurgePageBytesMax = 4 * kMiB;  // of kept inodes

struct AgedRecord {
  RemovedNameId id;
  RemovedName name;
  std::optional<KeptInode> kept;  // nothing if an earlier action of the page destroys it
};

class PurgePlanner {
 public:
  enum class Next : uint8_t { kGoOn, kEnd };
  using Visit = std::function<Next(const AgedRecord&)>;

  explicit PurgePlanner(const View& view) : view_(view), mdt_(mdtIndex(view)) {}

  // A purge would not remove a corrupt record, so `visit` gets none.
  PurgePage run(std::optional<uint32_t> uid, const std::string& from, size_t actionsMax,
                const Visit& visit) {
    const std::string prefix = uid ? removalAgesPrefix(*uid) : std::string(kRemovalAgesPrefix);
    size_t records = 0;
    view_.scan(std::max(from, prefix), prefix, [&](std::string_view key, std::string_view) {
      if (++records > kPurgePageRecordsMax || page.actions.size() >= actionsMax ||
          readBytes_ >= kPurgePageBytesMax) {
        page.next = key;
        return false;
      }
      const auto record = read(key);
      return !record || visit(*record) == Next::kGoOn;
    });
    return std::move(page);
  }

  void add(const AgedRecord& record, TrashAction::Kind kind) {
    page.actions.push_back({.kind = kind, .removed = record.id});
    const TrashUsage usage = usageOfRemovedName(record.id, record.name);
    page.entries += usage.entries;
    page.storedBytes += usage.bytes + (record.kept ? storedBytesOf(*record.kept) : 0);
    if (kind == TrashAction::kDestroy) destroyed_.insert(record.name.inode);
    (void)removalNotesOf(view_, record.id.directory);
  }

  PurgePage page;

 private:
  std::optional<AgedRecord> read(std::string_view key) {
    auto aged = parseRemovalAgeKey(key);
    auto name = aged ? findRemovedName(view_, aged->second) : std::nullopt;
    if (!name || name->remover.uid != aged->first) return std::nullopt;
    AgedRecord record{.id = std::move(aged->second), .name = *std::move(name)};
    const InodeId inode = record.name.inode;
    if (inode != kNoInode && inode.birthMdt() == mdt_ && !destroyed_.contains(inode))
      record.kept = findKept(view_, inode);
    if (record.kept) readBytes_ += storedBytesOf(*record.kept);
    return record;
  }

  const View& view_;
  const uint16_t mdt_;
  std::set<InodeId> destroyed_;
  uint64_t readBytes_ = 0;
};

// The entries of a directory can be on another MDT, or be those of a user who loses nothing.
std::optional<TrashAction::Kind> earlyPurgeOf(const View& view, const AgedRecord& record) {
  if (record.name.kind == RemovedName::kClosing)
    return hasRemovedNames(view, record.id.directory) ? std::nullopt
                                                      : std::optional(TrashAction::kPurge);
  if (record.name.type != DT_DIR) return TrashAction::kPurge;
  if (record.name.inode.birthMdt() != mdtIndex(view) ||
      (record.kept && !record.kept->stripes.empty()))
    return std::nullopt;
  return TrashAction::kPurgeIfEmpty;
}

// A writer that has died may have made objects that neither the size nor the layout shows.
std::map<uint32_t, TrashAmount> keptAmountsOf(const AgedRecord& record, bool trustsSize) {
  std::map<uint32_t, TrashAmount> chains;
  const InodeId inode = record.name.inode;
  if (!record.kept || !record.kept->isCounted) return chains;
  for (const auto& [chain, bytes] : chainBytesOf(inode, *record.kept))
    chains[chain] = {.bytes = bytes, .objects = 1};
  if (const auto layout = trustsSize ? std::nullopt : layoutOfKept(inode, *record.kept))
    for (const auto& placed : striping::objectsOf(inode, *layout, !record.kept->needsSize))
      chains[placed.chain.value].objects = 1;
  return chains;
}

}  // namespace

PurgePage planExpiry(const View& view, uint32_t uid, const std::string& from, uint64_t beforeNs,
                     size_t actionsMax) {
  PurgePlanner planner(view);
  return planner.run(uid, from, actionsMax, [&](const AgedRecord& record) {
    if (record.id.timeNs >= beforeNs) return PurgePlanner::Next::kEnd;
    planner.add(record, TrashAction::kPurge);
    return PurgePlanner::Next::kGoOn;
  });
}

PurgePage planMdtPurge(const View& view, uint32_t uid, const std::string& from, uint64_t bytes) {
  PurgePlanner planner(view);
  return planner.run(uid, from, kPurgesPerCommand, [&](const AgedRecord& record) {
    if (planner.page.storedBytes >= bytes) {
      planner.page.next = removalAgeKey(uid, record.id);
      return PurgePlanner::Next::kEnd;
    }
    const auto kind = earlyPurgeOf(view, record);
    if (kind && (*kind != TrashAction::kPurgeIfEmpty || !hasRemovedNames(view, record.name.inode)))
      planner.add(record, *kind);
    return PurgePlanner::Next::kGoOn;
  });
}

void OstPurge::deduct(uint32_t chain, const TrashAmount& amount) {
  const auto members = chains.find(chain);
  if (members == chains.end()) return;
  for (const uint32_t ost : members->second) {
    const auto found = needs.find(ost);
    if (found == needs.end()) continue;
    OstNeed& need = found->second;
    need.amount -= std::min(need.amount, need.partOf(amount));
    if (need.amount == 0) needs.erase(found);
  }
}

PurgePage planOstPurge(const View& view, OstPurge purge, const std::string& from) {
  PurgePlanner planner(view);
  return planner.run(purge.uid, from, kPurgesPerCommand, [&](const AgedRecord& record) {
    if (!record.kept || (purge.uid && record.kept->holder != *purge.uid))
      return PurgePlanner::Next::kGoOn;
    const auto amounts = keptAmountsOf(record, purge.uid.has_value());
    bool isWanted = false;
    for (const auto& [chain, amount] : amounts) {
      const auto members = purge.chains.find(chain);
      if (members == purge.chains.end()) continue;
      for (const uint32_t ost : members->second) {
        if (!purge.needs.contains(ost)) continue;
        isWanted = true;
        planner.page.last.insert_or_assign(ost, record.id);
      }
    }
    if (!isWanted) return PurgePlanner::Next::kGoOn;
    planner.add(record, TrashAction::kDestroy);
    for (const auto& [chain, amount] : amounts) {
      planner.page.chains[chain] += amount;
      if (purge.uid) purge.deduct(chain, amount);
    }
    return purge.needs.empty() ? PurgePlanner::Next::kEnd : PurgePlanner::Next::kGoOn;
  });
}

PurgePage planOstRemoval(const View& view, const std::set<uint32_t>& osts,
                         const std::string& from) {
  const auto isThere = [&](const auto& placed) { return osts.contains(placed.chain.value); };
  PurgePlanner planner(view);
  return planner.run(std::nullopt, from, kPurgesPerCommand, [&](const AgedRecord& record) {
    const InodeId inode = record.name.inode;
    const auto layout = record.kept ? layoutOfKept(inode, *record.kept) : std::nullopt;
    if (layout && std::ranges::any_of(striping::objectsOf(inode, *layout, false), isThere))
      planner.add(record, TrashAction::kDestroy);
    return PurgePlanner::Next::kGoOn;
  });
}

}  // namespace trainfs::mds
