#include "client/cache/inodes.h"

#include <sys/stat.h>

#include <algorithm>
#include <iterator>
#include <tuple>
#include <utility>

#include "striping/layout.h"
#include "striping/size_rule.h"
#include "trainfs/base/clock_skew.h"

namespace trainfs::client {

namespace {

std::shared_ptr<const Layout> withExisting(
    std::shared_ptr<const Layout> layout, const std::vector<std::pair<uint8_t, uint32_t>>& exists) {
  if (!layout || exists.empty()) return layout;
  auto merged = std::make_shared<Layout>(*layout);
  for (auto [component, stripe] : exists) {
    if (component >= merged->components.size()) continue;
    auto& flags = merged->components[component].exists;
    if (stripe < flags.size()) flags[stripe] = true;
  }
  return merged;
}

// A move raises the generation, and an extension adds a component. A layout without chains can be
// replaced by any other in the same generation, so its components do not count.
std::tuple<uint32_t, uint32_t, size_t> ageOf(const Layout& layout) {
  return {layout.generation, layout.sharing,
          striping::anyInstantiated(layout) ? layout.components.size() : 0};
}

bool isNewer(const Layout* layout, const Layout* other) {
  return layout != nullptr && other != nullptr && ageOf(*layout) > ageOf(*other);
}

// Within a generation chains are only added: an answer that lacks some is older than they are.
std::shared_ptr<const Layout> layoutKnowing(const InodeState& inode, const Node& node) {
  auto layout = node.layout;
  auto* known = inode.layout.get();
  if (isNewer(known, layout.get())) return inode.layout;
  bool same = known && layout && known->generation == layout->generation && !layout->isShared() &&
              known->components.size() == layout->components.size();
  for (size_t i = 0; same && i < known->components.size(); ++i) {
    if (layout->components[i].instantiated() || !known->components[i].instantiated()) continue;
    auto merged = std::make_shared<Layout>(*layout);
    merged->components[i] = known->components[i];
    layout = std::move(merged);
  }
  return withExisting(std::move(layout), inode.unreported.exists);
}

// Applies to every reply, even one whose attributes are too old to be used.
void takeNewerLayout(InodeState& inode, const Node& node) REQUIRES(inode.mutex) {
  if (node.paused) inode.layoutGuard.doubt();
  if (!isNewer(node.layout.get(), inode.layout.get())) return;
  if (inode.layout->generation < node.layout->generation) {
    inode.unreported.exists.clear();  // the objects of the old layout are garbage
    inode.unsynced.dropObjects();
  }
  inode.layout = withExisting(node.layout, inode.unreported.exists);
}

// Any recall of a whole directory counts, because it may have been the inode's.
bool isRecalledSince(const InodeState& inode, Instant directoriesRecalledAt, Instant askedAt)
    REQUIRES(inode.mutex) {
  return std::max(inode.recalledAt, directoriesRecalledAt) > askedAt;
}

// True if it had one. The caller must then report the inode as unkept, without the mutex.
bool dropDelegationOf(InodeState& inode, Delegations& delegations) REQUIRES(inode.mutex) {
  if (!inode.isLent()) return false;
  // A recall of the directory will no longer find it, even if a later reply had the delegation.
  inode.kept = false;
  delegations.move(inode.id, std::exchange(inode.lease, kNoInode), kNoInode);
  return true;
}

}  // namespace

InodePtr Inodes::find(InodeId id) {
  auto& shard = shardOf(id);
  std::lock_guard lock(shard.mutex);
  auto found = shard.inodes.find(id);
  return found == shard.inodes.end() ? nullptr : found->second;
}

InodeId Inodes::parentOf(InodeId id) {
  const auto inode = find(id);
  if (!inode) return kNoInode;
  const MutexLock lock(inode->mutex);
  return inode->parent;
}

InodePtr Inodes::obtain(InodeId id) {
  auto& shard = shardOf(id);
  std::lock_guard lock(shard.mutex);
  if (auto found = shard.inodes.find(id); found != shard.inodes.end()) return found->second;
  return add(shard, id);
}

InodePtr Inodes::findCached(InodeId id) {
  auto& shard = shardOf(id);
  std::lock_guard lock(shard.mutex);
  if (auto found = shard.inodes.find(id); found != shard.inodes.end()) return found->second;
  auto rest = shard.resting.find(id);
  return rest != shard.resting.end() && rest->second.compact ? add(shard, id) : nullptr;
}

// For a caller that is about to invalidate the inode. If it is not in use, that is done here.
InodePtr Inodes::findToChange(InodeId id) {
  auto& shard = shardOf(id);
  std::lock_guard lock(shard.mutex);
  if (auto found = shard.inodes.find(id); found != shard.inodes.end()) return found->second;
  shard.droppedAt = tick();
  if (auto rest = shard.resting.find(id); rest != shard.resting.end()) dropCompact(shard, rest);
  return nullptr;
}

// Returns the next resting inode.
Inodes::RestingMap::iterator Inodes::dropCompact(Shard& shard, RestingMap::iterator rest) {
  rest->second.compact.reset();
  if (rest->second.lookups != 0) return std::next(rest);
  delegations_.move(rest->first, rest->second.lease, kNoInode);
  return shard.resting.erase(rest);
}

InodePtr Inodes::add(Shard& shard, InodeId id) {
  if (shard.inodes.size() >= kInodesMax / kShards) restSome(shard);
  auto& slot = shard.inodes[id];
  slot = std::make_shared<Inode>(id, records_, &lossLedger_);
  slot->mutex.assertHeld();           // no other thread can reach it yet
  slot->changedAt = shard.droppedAt;  // an answer older than that could be about its past
  slot->recalledAt = shard.recalledAt;
  if (auto rest = shard.resting.extract(id)) {
    slot->lookups = rest.mapped().lookups;
    slot->lookupRecord = std::move(rest.mapped().record);
    slot->lease = rest.mapped().lease;
    if (rest.mapped().compact) rest.mapped().compact->restore(*slot);
  }
  slot->unsynced.restore(forgotten_.take(id), slot->losses);
  return slot;
}

// Those that were used since the hand came by last time stay until the next.
void Inodes::restSome(Shard& shard) {
  constexpr int kBucketsAtOnce = 8;
  std::vector<InodePtr> met;
  for (int i = 0; i < kBucketsAtOnce; ++i) {
    size_t bucket = shard.hand++ % shard.inodes.bucket_count();
    for (auto at = shard.inodes.begin(bucket); at != shard.inodes.end(bucket); ++at)
      met.push_back(at->second);
  }
  for (auto& inode : met)
    if (rest(shard, inode)) shard.inodes.erase(inode->id);
}

bool Inodes::rest(Shard& shard, const InodePtr& inode) {
  const MutexLock lock(inode->mutex);
  bool used = !inode->open.isIdle() || inode->unreported.any() || inode->id == root_;
  // A directory knows its parent. Beside the map's reference there is the caller's.
  if (used || inode->lookups == 0 || S_ISDIR(inode->attributes.mode) || inode.use_count() > 2)
    return false;
  if (std::exchange(inode->recent, false)) return false;
  shard.noteDropped(*inode);
  shard.resting[inode->id] = {inode->lookups, inode->lease,
                              CompactInode::of(*inode, sharedValues_),
                              std::move(inode->lookupRecord)};
  forgotten_.keep(inode->id, inode->takePast());
  return true;
}

Inodes::Taken Inodes::take(Inode& inode, const Node& node, Instant askedAt) {
  MutexLock lock(inode.mutex);
  takeNewerLayout(inode, node);
  if (node.estimated && inode.changedAt <= askedAt) return adoptEstimate(inode, node);
  if (inode.changedAt > askedAt) {
    // Even such a reply has a newer size if it counts more settings. Appends depend on that size.
    if (!node.estimated) striping::takeLaterSize(inode.attributes, node.attributes);
    inode.resizedAt = tick();
    // An open of an inode that the client has not seen yet has no other source for the layout.
    if (!inode.layout) inode.layout = node.layout;
    // Without a delegation, another client's change may be in this reply and not in the other.
    if (inode.isCached()) return {inode.present(), !inode.overtaken(), inode.changedAt};
    auto shown = node.attributes;  // it lacks what this client has reported since
    striping::takeLaterSize(shown, inode.attributes);
    return {.attributes = inode.withUnreported(shown), .estimated = node.estimated};
  }
  InodeId lentBy = inode.lease;
  const Attributes before = inode.attributes;
  if (directoriesRecalledAt_ > askedAt)
    adopt(inode, {.attributes = node.attributes, .layout = node.layout});
  else
    adopt(inode, node);
  keepLaterSize(inode, before, askedAt);
  // Once more: of this and a recall on another thread, one sees the other.
  if (directoriesRecalledAt_ <= askedAt)
    return {inode.present(), !inode.overtaken(), inode.changedAt};
  inode.known = inode.kept = false;
  Taken taken{inode.present(), false, inode.changedAt};
  if (inode.lease == lentBy) return taken;  // where a recall finds its pages, as before
  delegations_.move(inode.id, std::exchange(inode.lease, kNoInode), kNoInode);
  if (lentBy == kNoInode) return taken;
  inode.changedAt = tick();
  lock.unlock();
  unkept_(inode.id);
  return taken;
}

// While other clients write the file, the replies to two requests can arrive in either order.
void Inodes::keepLaterSize(Inode& inode, const Attributes& before, Instant askedAt) {
  Attributes& now = inode.attributes;
  const bool isSame = now.sizeBytes == before.sizeBytes && now.settings == before.settings;
  if (!S_ISREG(now.mode) || isSame || (before.mode == 0 && inode.kept)) return;
  if (inode.resizedAt > askedAt) striping::takeLaterSize(now, before);
  inode.resizedAt = tick();
}

void Inodes::putEntry(EntryName entry, Inode& inode, EntryTable::Target target, Instant askedAt) {
  target.inode = inode.id;
  // The flag comes first, so that it cannot outlast an entry that is dropped at once.
  MutexLock lock(inode.mutex);
  const bool wasInTable = std::exchange(inode.inTable, true);
  lock.unlock();
  if (!entries_.put(entry, target, askedAt) && !wasInTable) leaveTable(inode.id);
}

void Inodes::endEntryChange(EntryName entry, std::optional<InodeId> result, Instant askedAt) {
  auto inode = result.value_or(kNoInode) == kNoInode ? nullptr : obtain(*result);
  if (inode) {
    const MutexLock lock(inode->mutex);
    inode->inTable = true;
  }
  if (!entries_.endChange(entry, result, askedAt, tick()) && inode) leaveTable(inode->id);
}

// If another link is still in the table, its next lookup may have to fetch the attributes.
void Inodes::leaveTable(InodeId id) {
  auto& shard = shardOf(id);
  std::lock_guard lock(shard.mutex);
  if (auto found = shard.inodes.find(id); found != shard.inodes.end()) {
    const MutexLock inner(found->second->mutex);
    found->second->inTable = false;
  } else if (auto rest = shard.resting.find(id); rest != shard.resting.end()) {
    dropCompact(shard, rest);
  }
}

std::shared_ptr<void> Inodes::takeAhead(InodeId directory, const DirPage& page, Instant askedAt) {
  if (const auto listed = find(directory)) listed->hints.isSoleClient = page.isSoleClient;
  std::vector<InodePtr> taken;
  taken.reserve(page.entries.size());
  for (auto& entry : page.entries) {
    if (entry.node.lease == kNoInode || entry.node.elsewhere) continue;
    auto& inode = *taken.emplace_back(obtain(entry.node.attributes.inode));
    if (!take(inode, entry.node, askedAt).current || !page.keepNames) continue;
    putEntry({directory, entry.name}, inode, {.prefetched = true}, askedAt);
    const MutexLock lock(inode.mutex);
    if (inode.changedAt <= askedAt) inode.parent = directory;
  }
  return {nullptr, [this, taken = std::move(taken)](void*) mutable {
            for (auto& inode : taken) {
              InodeId id = inode->id;
              inode.reset();
              dropIfUnused(id);
            }
          }};
}

void Inodes::takeWhole(InodeId directory, const DirPage& page, Instant askedAt) {
  if (!page.keepNames || !page.whole) return;
  std::vector<std::string_view> names;
  names.reserve(page.entries.size());
  for (const auto& entry : page.entries) names.emplace_back(entry.name);
  entries_.putComplete(directory, names, askedAt);
}

// Reads and writes in flight go on with the size and layout that they know.
Inodes::Taken Inodes::adoptEstimate(Inode& inode, const Node& node) {
  auto shown = node.attributes;
  striping::takeLaterSize(shown, inode.attributes);
  // Only the objects show whether this client's writes came after a truncation. The kernel would
  // drop its pages beyond a smaller size.
  shown.sizeBytes = std::max(shown.sizeBytes, inode.unreported.endBytes);
  const auto before = std::exchange(inode.attributes, node.attributes);
  inode.attributes.sizeBytes = before.sizeBytes;
  inode.attributes.settings = before.settings;
  if (!inode.layout) inode.layout = node.layout;
  inode.known = inode.kept = false;
  return {inode.withUnreported(shown), false, inode.changedAt, true};
}

void Inodes::adopt(Inode& inode, const Node& node) {
  inode.recent = true;
  const uint32_t links = inode.attributes.links;
  inode.attributes = node.attributes;
  inode.layout = layoutKnowing(inode, node);
  // Empty data would read as zeros after the restore.
  inode.data = node.layout && node.layout->released ? nullptr : node.data;
  inode.known = true;
  inode.kept = node.lease != kNoInode;
  if (inode.kept) delegations_.move(inode.id, std::exchange(inode.lease, node.lease), node.lease);
  noteLinks(inode, links);
}

void Inodes::noteLinks(Inode& inode, uint32_t before) {
  const bool isHardLinked = inode.attributes.links >= 2;
  if ((!isHardLinked && before < 2) || S_ISDIR(inode.attributes.mode)) return;
  std::lock_guard lock(hardLinkedMutex_);
  if (isHardLinked)
    hardLinked_.insert(inode.id);
  else
    hardLinked_.erase(inode.id);
}

Inodes::Taken Inodes::takeChange(Inode& inode, const Node& node, Instant askedAt) {
  MutexLock lock(inode.mutex);
  inode.changedAt = tick();
  takeNewerLayout(inode, node);
  if (node.estimated) return adoptEstimate(inode, node);
  // Replies to two mutations can arrive in either order. A writer's clock can set the ctime, so the
  // count decides first. If the MDS's clock may have been set back, the reply is not cached.
  const Attributes before = inode.attributes;
  const bool steppedBack = inode.known && isFarAhead(before.ctime, node.attributes.ctime);
  const bool isLater = std::tie(node.attributes.settings, node.attributes.ctime) >=
                       std::tie(before.settings, before.ctime);
  // The reply to an earlier request may lack a rename that this client has queued since.
  const bool mayLackRename = inode.renamedAt > askedAt &&
                             std::tie(node.attributes.ctime, node.attributes.links, node.lease) !=
                                 std::tie(before.ctime, before.links, inode.lease);
  if (!inode.known || steppedBack || isLater) adopt(inode, node);
  if (before.settings == node.attributes.settings)
    inode.attributes.sizeBytes = std::max(before.sizeBytes, node.attributes.sizeBytes);
  keepLaterSize(inode, before, askedAt);
  bool recalled = isRecalledSince(inode, directoriesRecalledAt_, askedAt);
  recalled |= steppedBack || mayLackRename;
  if (recalled) inode.known = inode.kept = false;
  Taken taken{inode.present(), !recalled && !inode.overtaken(), inode.changedAt};
  const bool unkept = (recalled || node.lease == kNoInode) && dropDelegationOf(inode, delegations_);
  lock.unlock();
  if (unkept) unkept_(inode.id);
  return taken;
}

Inodes::Taken Inodes::takeRename(Inode& inode, const Renamed& renamed, Instant askedAt) {
  MutexLock lock(inode.mutex);
  inode.changedAt = inode.renamedAt = tick();
  inode.parent = renamed.directory;
  noteLinks(inode, std::exchange(inode.attributes.links, renamed.links));
  // A later ctime may or may not be from after the change.
  if (inode.attributes.ctime > renamed.time) inode.known = inode.kept = false;
  inode.attributes.ctime = std::max(inode.attributes.ctime, renamed.time);
  if (inode.isLent())
    delegations_.move(inode.id, std::exchange(inode.lease, renamed.directory), renamed.directory);
  const bool recalled = isRecalledSince(inode, directoriesRecalledAt_, askedAt);
  if (recalled) inode.known = inode.kept = false;
  const Taken taken{inode.present(), inode.hasValidSize(), inode.changedAt};
  const bool unkept = recalled && dropDelegationOf(inode, delegations_);
  lock.unlock();
  if (unkept) unkept_(inode.id);
  return taken;
}

void Inodes::takeDirectories(const std::vector<InodeId>& directories, const std::vector<Node>& told,
                             Instant askedAt) {
  for (auto id : directories) {
    auto inode = findToChange(id);
    if (!inode) continue;
    auto node = std::ranges::find(told, id, [](auto& each) { return each.attributes.inode; });
    const MutexLock lock(inode->mutex);
    bool newest = std::max<Instant>(inode->changedAt, directoriesRecalledAt_) <= askedAt;
    const bool hadAcls = inode->hasValidAcls();
    inode->invalidate(tick());
    if (node == told.end() || !newest) continue;
    adopt(*inode, *node);
    if (hadAcls) inode->aclsAt = inode->changedAt;  // entries do not affect them
  }
}

void Inodes::takeLayout(Inode& inode, const Node& node) {
  const MutexLock lock(inode.mutex);
  takeNewerLayout(inode, node);
  inode.layout = layoutKnowing(inode, node);
}

void Inodes::confirmLayout(Inode& inode, const Node& node, uint64_t doubts) {
  const MutexLock lock(inode.mutex);
  takeNewerLayout(inode, node);
  inode.layoutGuard.confirm(doubts);
}

void Inodes::forgetState(InodeId id) {
  auto inode = findToChange(id);
  if (!inode) return;
  const MutexLock lock(inode->mutex);
  inode->invalidate(tick());
}

// An answer about an inode that is not here may still be on its way, or in a page of a directory.
void Inodes::forgetTold(InodeId id, bool data) {
  InodePtr inode;
  {
    auto& shard = shardOf(id);
    std::lock_guard lock(shard.mutex);
    auto found = shard.inodes.find(id);
    if (found == shard.inodes.end()) {
      shard.droppedAt = shard.recalledAt = tick();
      auto rest = shard.resting.find(id);
      if (rest == shard.resting.end()) return;
      if (data) delegations_.move(id, std::exchange(rest->second.lease, kNoInode), kNoInode);
      dropCompact(shard, rest);
      return;
    }
    inode = found->second;
  }
  const MutexLock lock(inode->mutex);
  inode->changedAt = inode->recalledAt = tick();
  inode->known = inode->kept = false;
  if (data) delegations_.move(id, std::exchange(inode->lease, kNoInode), kNoInode);
}

std::vector<InodeId> Inodes::openUnnoticed() {
  std::vector<InodeId> ids;
  open_.forEach([&](OpenShard& shard) {
    const MutexLock lock(shard.mutex);
    for (auto& [id, inode] : shard.inodes) {
      const MutexLock inner(inode->mutex);
      if (inode->open.told() == OpenState::Told::kClosed && !inode->isLent()) ids.push_back(id);
    }
  });
  return ids;
}

Inodes::Stale Inodes::recall(const std::vector<Recall>& recalls) {
  Stale stale;
  for (auto& [what, inode, name] : recalls) {
    if (what == Kept::kNames || what == Kept::kDirectory) {
      forgetTold(inode, false);
      recallNames(inode, name, stale);
    }
    if (what == Kept::kAttributes) stale.attributes.push_back(inode);
    if (what == Kept::kData) stale.data.push_back(inode);
    if (what == Kept::kDirectory) {
      directoriesRecalledAt_ = tick();
      stale.directories.push_back(delegations_.recall(inode));
      std::ranges::copy(*stale.directories.back(), std::back_inserter(stale.data));
      std::ranges::copy(openUnnoticed(), std::back_inserter(stale.data));
      if (auto above = parentElsewhere(inode); above != kNoInode) recallNames(above, {}, stale);
    }
    if (what == Kept::kEverything) {
      directoriesRecalledAt_ = tick();
      stale.allNames = true;
      forgetAll();
      stale.data = everyId();
    }
  }
  for (auto id : stale.attributes) forgetTold(id, false);
  for (auto id : stale.data) forgetTold(id, true);
  return stale;
}

void Inodes::recallNames(InodeId directory, const std::string& name, Stale& stale) {
  entries_.recall({directory, name}, tick());
  stale.names.push_back({directory, name});
}

// Of a directory that changes its owner the name is to be forgotten, too; but of names in another
// MDT's directories its own knows nothing.
InodeId Inodes::parentElsewhere(InodeId id) {
  const InodeId parent = parentOf(id);
  return parent == kNoInode || onSameMdt(parent, id) ? kNoInode : parent;
}

std::vector<InodeId> Inodes::everyId() {
  std::vector<InodeId> ids;
  for (auto& shard : shards_) {
    std::lock_guard lock(shard.mutex);
    for (auto& [id, inode] : shard.inodes) ids.push_back(id);
    for (auto& [id, rest] : shard.resting)
      if (rest.lookups != 0) ids.push_back(id);
  }
  return ids;
}

// The kernel can have pages of an inode whose layout this process does not know.
std::vector<InodeId> Inodes::filesOn(const std::unordered_set<uint32_t>& chains) {
  std::vector<InodeId> ids;
  if (chains.empty()) return ids;
  auto mayUse = [&](const auto& inode) {
    if (!inode.layout) return inode.attributes.mode == 0 || S_ISREG(inode.attributes.mode);
    for (auto& component : inode.layout->components)
      for (auto chain : component.chains)
        if (chains.contains(chain.value)) return true;
    return false;
  };
  for (auto& shard : shards_) {
    std::lock_guard lock(shard.mutex);
    for (auto& [id, inode] : shard.inodes) {
      const MutexLock inner(inode->mutex);
      if (mayUse(*inode)) ids.push_back(id);
    }
    for (auto& [id, rest] : shard.resting)
      if (rest.lookups != 0 && (!rest.compact || mayUse(*rest.compact))) ids.push_back(id);
  }
  return ids;
}

void Inodes::forgetAll() {
  entries_.clear(tick());
  for (auto& shard : shards_) {
    std::lock_guard lock(shard.mutex);
    shard.droppedAt = tick();
    for (auto rest = shard.resting.begin(); rest != shard.resting.end();)
      rest = dropCompact(shard, rest);
    for (auto& [id, inode] : shard.inodes) {
      const MutexLock inner(inode->mutex);
      inode->changedAt = tick();
      inode->known = inode->kept = inode->inTable = false;
    }
  }
}

void Inodes::forgetHardLinked() {
  std::unordered_set<InodeId> linked;
  {
    std::lock_guard lock(hardLinkedMutex_);
    linked.swap(hardLinked_);
  }
  for (auto id : linked) forgetState(id);
}

void Inodes::setParent(Inode& inode, InodeId parent) {
  const MutexLock lock(inode.mutex);
  inode.parent = parent;
}

bool Inodes::isOpen(InodeId id) {
  OpenShard& shard = open_.of(id);
  const MutexLock lock(shard.mutex);
  return shard.inodes.contains(id);
}

bool Inodes::isKept(InodeId id) {
  auto inode = find(id);
  if (!inode) return false;
  const MutexLock lock(inode->mutex);
  return inode->isLent();
}

bool Inodes::isUnchangedSince(Inode& inode, Instant askedAt) {
  const MutexLock lock(inode.mutex);
  return inode.changedAt <= askedAt;
}

bool Inodes::isUnlinked(Inode& inode) {
  const MutexLock lock(inode.mutex);
  return inode.attributes.links == 0;
}

bool Inodes::isUnreported(Inode& inode) {
  const MutexLock lock(inode.mutex);
  return inode.unreported.any();
}

void Inodes::addLookup(const InodePtr& inode) {
  const MutexLock lock(inode->mutex);
  recordLookups(inode->lookupRecord, inode->id, ++inode->lookups);
}

uint64_t Inodes::lookupsOf(InodeId id) {
  auto& shard = shardOf(id);
  std::lock_guard lock(shard.mutex);
  if (auto found = shard.inodes.find(id); found != shard.inodes.end()) {
    const MutexLock inner(found->second->mutex);
    return found->second->lookups;
  }
  auto rest = shard.resting.find(id);
  return rest == shard.resting.end() ? 0 : rest->second.lookups;
}

void Inodes::forget(InodeId id, uint64_t lookups) {
  if (forgetResting(id, lookups)) return;
  auto inode = find(id);
  if (!inode) return;
  bool isDirectory = false;
  {
    const MutexLock lock(inode->mutex);
    inode->lookups -= std::min(lookups, inode->lookups);
    recordLookups(inode->lookupRecord, id, inode->lookups);
    if (inode->lookups != 0) return;
    isDirectory = S_ISDIR(inode->attributes.mode);
  }
  if (isDirectory) entries_.release(id);
  inode.reset();
  dropIfUnused(id);
}

bool Inodes::forgetResting(InodeId id, uint64_t lookups) {
  auto& shard = shardOf(id);
  std::lock_guard lock(shard.mutex);
  auto found = shard.resting.find(id);
  if (found == shard.resting.end()) return false;
  auto& rest = found->second;
  rest.lookups -= std::min(lookups, rest.lookups);
  recordLookups(rest.record, id, rest.lookups);
  if (!rest.compact) dropCompact(shard, found);
  return true;
}

// The root of the mount stays: the kernel never looks it up, but remembers its attributes.
void Inodes::dropIfUnused(InodeId id) {
  if (id == root_) return;
  auto& shard = shardOf(id);
  InodePtr dropped;  // destroyed after the locks are gone
  std::lock_guard lock(shard.mutex);
  auto found = shard.inodes.find(id);
  if (found == shard.inodes.end()) return;
  auto& inode = *found->second;
  {
    const MutexLock inner(inode.mutex);
    if (inode.lookups != 0 || inode.open.hasHandles() || inode.unreported.any()) return;
    // An operation that still runs, as the write of a caller that was killed, may yet change it;
    // and who meets it again meanwhile must meet the same one. The map's reference is the only way
    // to another one, so if it is the last it stays the last.
    if (found->second.use_count() > 1) {
      std::lock_guard idleLock(idleSoonMutex_);
      idleSoon_.insert(id);
      return;
    }
    shard.noteDropped(inode);
    if (auto compact = CompactInode::of(inode, sharedValues_))
      shard.resting[id] = {.lease = inode.lease, .compact = std::move(compact)};
    else
      delegations_.move(id, inode.lease, kNoInode);
    forgotten_.keep(id, inode.takePast());
  }
  dropped = std::move(found->second);
  shard.inodes.erase(found);
}

void Inodes::dropIdle() {
  std::unordered_set<InodeId> ids;
  {
    std::lock_guard lock(idleSoonMutex_);
    ids.swap(idleSoon_);
  }
  for (auto id : ids) dropIfUnused(id);
}

void Inodes::dropData() {
  for (auto& inode : all()) {
    const MutexLock lock(inode->mutex);
    inode->data.reset();
  }
  for (auto& shard : shards_) {
    std::lock_guard lock(shard.mutex);
    for (auto& [id, rest] : shard.resting)
      if (rest.compact) rest.compact->data.reset();
  }
}

void Inodes::addHandle(const InodePtr& inode, bool writing) {
  // Both locks, in this order, so that an inode is in open_ exactly while it has handles.
  OpenShard& shard = open_.of(inode->id);
  const MutexLock openLock(shard.mutex);
  const MutexLock lock(inode->mutex);
  if (inode->open.addHandle(writing)) shard.inodes[inode->id] = inode;
  pinGrant(*inode);
}

void Inodes::pinGrant(Inode& inode) {
  if (!key_.needsGrants() || inode.open.hasGrantPin()) return;
  grants_->pin(inode.id);
  inode.open.keepGrantPin(
      {grants_.get(), [grants = grants_, id = inode.id](void*) { grants->unpin(id); }});
}

void Inodes::renewGrants(uint16_t mdt) {
  if (!key_.needsGrants()) return;
  std::vector<InodeId> missing;
  open_.forEach([&](OpenShard& shard) {
    const MutexLock openLock(shard.mutex);
    for (auto& [id, inode] : shard.inodes) {
      const MutexLock lock(inode->mutex);
      if (id.birthMdt() != mdt || !S_ISREG(inode->attributes.mode)) continue;
      pinGrant(*inode);
      if (grants_->find(id) == 0) missing.push_back(id);
    }
  });
  for (auto id : missing) grants_->fetch(id, [](Status) {});
}

OpenState::Left Inodes::dropHandle(const InodePtr& inode, bool writing) {
  OpenState::Left left;
  {
    OpenShard& shard = open_.of(inode->id);
    const MutexLock openLock(shard.mutex);
    const MutexLock lock(inode->mutex);
    left = inode->open.dropHandle(writing);
    if (left.last) shard.inodes.erase(inode->id);
  }
  if (left.last) dropIfUnused(inode->id);
  return left;
}

std::vector<OpenFile> Inodes::openFiles(uint16_t mdt) {
  std::vector<OpenFile> files;
  for (auto& inode : all()) {
    if (inode->id.birthMdt() != mdt) continue;
    const MutexLock lock(inode->mutex);
    if (auto open = inode->open.announceAgain(inode->id, inode->unreported.any()))
      files.push_back(*open);
  }
  return files;
}

std::vector<OpenFile> Inodes::openAmong(const std::vector<InodeId>& ids) {
  std::vector<OpenFile> files;
  for (auto id : ids) {
    auto inode = find(id);
    if (!inode) continue;
    const MutexLock lock(inode->mutex);
    if (auto open = inode->open.announce(id, inode->unreported.any())) files.push_back(*open);
  }
  return files;
}

std::optional<std::vector<InodeId>> Inodes::openInodes(size_t most) {
  std::vector<InodeId> ids;
  size_t count = 0;
  open_.forEach([&](OpenShard& shard) {
    const MutexLock lock(shard.mutex);
    count += shard.inodes.size();
    if (count > most) return;
    for (auto& [id, inode] : shard.inodes) ids.push_back(id);
  });
  if (count > most) return std::nullopt;
  return ids;
}

std::vector<InodePtr> Inodes::all() {
  std::vector<InodePtr> result;
  for (auto& shard : shards_) {
    std::lock_guard lock(shard.mutex);
    for (auto& [id, inode] : shard.inodes) result.push_back(inode);
  }
  return result;
}

Inodes::Figures Inodes::figures() {
  Figures figures;
  for (auto& shard : shards_) {
    std::lock_guard lock(shard.mutex);
    figures.known += shard.inodes.size() + shard.resting.size();
  }
  open_.forEach([&](OpenShard& shard) {
    const MutexLock lock(shard.mutex);
    figures.open += shard.inodes.size();
  });
  std::lock_guard lock(unreportedMutex_);
  figures.unreported = unreported_.size();
  return figures;
}

void Inodes::tellWrites(InodeId id) {
  auto inode = find(id);
  if (!inode) return;  // nor does it write it any more
  const MutexLock lock(inode->mutex);
  inode->open.subscribe(OpenState::Event::kWrite, tick());
}

void Inodes::tellGrowth(Inode& inode) {
  const MutexLock lock(inode.mutex);
  inode.open.subscribe(OpenState::Event::kGrowth, tick());
}

void Inodes::noteUnreported(const InodePtr& inode) {
  std::lock_guard lock(unreportedMutex_);
  unreported_.emplace(inode->id, inode);
}

std::vector<InodePtr> Inodes::unreported() {
  std::vector<InodePtr> result;
  std::vector<InodeId> clean;
  {
    std::lock_guard lock(unreportedMutex_);
    for (auto& [id, inode] : unreported_) {
      const MutexLock inner(inode->mutex);
      if (inode->unreported.any())
        result.push_back(inode);
      else
        clean.push_back(id);
    }
    for (auto id : clean) unreported_.erase(id);
  }
  for (auto id : clean) dropIfUnused(id);
  return result;
}

}  // namespace trainfs::client
