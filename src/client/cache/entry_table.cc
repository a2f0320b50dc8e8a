#include "client/cache/entry_table.h"

#include <algorithm>
#include <iterator>

#include "client/base/clock_map.h"
#include "trainfs/protocol/changes.h"

namespace trainfs::client {

namespace {

// The MDS resolves "." and "..", and rejects names that are too long.
bool isEntryName(std::string_view name) {
  return !name.empty() && name != "." && name != ".." && name.size() <= kNameBytesMax;
}

// Listings omit the directory of snapshots, so only a lookup shows that it is absent.
bool isAlwaysListed(std::string_view name) {
  return isEntryName(name) && name != kSnapshotsName;
}

}  // namespace

// A hot entry is not written to, so threads do not contend for its cache line.
EntryTable::Target EntryTable::Slot::use() const {
  constexpr auto kRelaxed = std::memory_order_relaxed;
  if (const uint8_t count = uses.load(kRelaxed); count < kClockUsesMax)
    uses.store(count + 1, kRelaxed);
  return {inode, foreign, prefetched.load(kRelaxed) && prefetched.exchange(false, kRelaxed)};
}

bool EntryTable::Slot::spare() const {
  if (uses == 0) return false;
  --uses;
  return true;
}

void EntryTable::setLimit(size_t limit) {
  // A directory and one entry always fit.
  constexpr size_t kLimitMin = 2;
  std::lock_guard lock(mutex_);
  limit_ = std::max(limit, kLimitMin);
}

// Only the first use of a directory in each tick changes its place, and that can wait.
std::optional<EntryTable::Found> EntryTable::find(EntryName entry) {
  {
    const auto lock = mutex_.share();
    const auto* directory = directoryOf(entry.directory);
    if (directory == nullptr) return std::nullopt;
    const bool isFirstUse = directory->usedAt != ticks_;
    if (isFirstUse) directory->usedAt = ticks_;
    if (!directory->released && (!isFirstUse || used_.push(entry.directory) < kUsedPerStripeMax))
      return findIn(*directory, entry);
  }
  std::lock_guard lock(mutex_);
  if (!index_.contains(entry.directory)) return std::nullopt;
  return findIn(use(entry.directory), entry);
}

std::optional<EntryTable::Found> EntryTable::findIn(const Directory& directory,
                                                    EntryName entry) const {
  if (auto found = directory.entries.find(entry.name); found != directory.entries.end())
    return Found{found->second.use(), directory.quietSince};
  if (!directory.complete || !isAlwaysListed(entry.name) || isChanging(entry)) return std::nullopt;
  if (!directory.listed.empty() &&
      std::ranges::binary_search(directory.listed, hashOfName(entry.name)))
    return std::nullopt;
  return Found{{}, directory.quietSince};
}

bool EntryTable::has(EntryName entry) {
  const auto lock = mutex_.share();
  const auto* directory = directoryOf(entry.directory);
  return directory != nullptr && directory->entries.contains(entry.name);
}

bool EntryTable::put(EntryName entry, Target target, Instant askedAt) {
  if (!isEntryName(entry.name)) return false;
  Dropped dropped;
  {
    std::lock_guard lock(mutex_);
    if (isRecalledSince(entry, askedAt) || changedAt_[slotOf(entry)] > askedAt || isChanging(entry))
      return false;
    insert(entry, target, dropped);
  }
  report(dropped);
  return true;
}

void EntryTable::putEmpty(InodeId directory, Instant askedAt) {
  Dropped dropped;
  {
    std::lock_guard lock(mutex_);
    if (std::max(lastRecallAt_, changedAt_[slotOf({directory, {}})]) > askedAt) return;
    setComplete(use(directory), true);
    shrinkTo(limit_, dropped);
  }
  report(dropped);
}

void EntryTable::putComplete(InodeId id, const std::vector<std::string_view>& names,
                             Instant askedAt) {
  std::lock_guard lock(mutex_);
  auto* directory = directoryOf(id);
  if (directory == nullptr || std::max(lastRecallAt_, changedAt_[slotOf({id, {}})]) > askedAt)
    return;
  const bool hasAll = std::ranges::all_of(names, [&](std::string_view name) {
    const auto found = directory->entries.find(name);
    return found != directory->entries.end() && found->second.inode != kNoInode;
  });
  if (hasAll) setComplete(*directory, true);
}

// From now on each new name either enters the table, or cancels the census.
uint64_t EntryTable::beginCensus(InodeId id) {
  std::lock_guard lock(mutex_);
  auto* directory = directoryOf(id);
  return directory == nullptr ? 0 : directory->census = ++censuses_;
}

void EntryTable::endCensus(InodeId id, uint64_t census, std::vector<uint32_t> listed) {
  std::lock_guard lock(mutex_);
  auto* directory = directoryOf(id);
  if (directory != nullptr && census != 0 && directory->census == census &&
      size_ + (listed.size() / kHashesPerEntry) < limit_)
    setComplete(*directory, true, std::move(listed));
}

void EntryTable::setComplete(Directory& directory, bool complete, std::vector<uint32_t> listed) {
  size_ -= directory.listed.size() / kHashesPerEntry;
  size_ += listed.size() / kHashesPerEntry;
  directory.listed = std::move(listed);
  directory.complete = complete;
  directory.census = 0;
}

void EntryTable::putRemoved(EntryName entry, Instant askedAt) {
  Dropped dropped;
  {
    std::lock_guard lock(mutex_);
    const auto* directory = directoryOf(entry.directory);
    if (directory == nullptr || findIn(*directory, entry) || isChanging(entry) ||
        isRecalledSince(entry, askedAt))
      return;
    insert(entry, {}, dropped);
  }
  report(dropped);
}

size_t EntryTable::countOf(InodeId id) {
  const auto lock = mutex_.share();
  const auto* directory = directoryOf(id);
  return directory == nullptr ? 0 : directory->entries.size() - directory->negative;
}

bool EntryTable::isKnownEmpty(InodeId id) {
  std::lock_guard lock(mutex_);
  const auto* directory = directoryOf(id);
  return directory != nullptr && directory->complete && directory->listed.empty() &&
         directory->entries.size() == directory->negative &&
         std::ranges::none_of(changes_, [&](const auto& each) { return each.first.first == id; });
}

std::vector<InodeId> EntryTable::inodesOf(InodeId id, size_t most) {
  std::vector<InodeId> inodes;
  const auto lock = mutex_.share();
  const auto* directory = directoryOf(id);
  if (directory == nullptr) return inodes;
  for (const auto& [name, target] : directory->entries) {
    if (inodes.size() == most) break;
    if (target.inode != kNoInode) inodes.push_back(target.inode);
  }
  return inodes;
}

void EntryTable::recall(EntryName entry, Instant now) {
  Dropped dropped;
  Directories gone;  // freed without the lock
  {
    std::lock_guard lock(mutex_);
    auto& stamp = recalledAt_[slotOf(entry)];
    stamp = std::max(stamp, now);
    lastRecallAt_ = std::max(lastRecallAt_, now);
    auto indexed = index_.find(entry.directory);
    if (indexed == index_.end()) return;
    auto& directory = *indexed->second;
    if (entry.name.empty()) {
      moveOut(entry.directory, gone);
    } else {
      setComplete(directory, false);
      unsettle(directory, entry.name, dropped);
    }
  }
  report(dropped);
  report(gone);
}

void EntryTable::clear(Instant now) {
  Directories gone;  // freed without the lock
  std::lock_guard lock(mutex_);
  clearedAt_ = std::max(clearedAt_, now);
  lastRecallAt_ = std::max(lastRecallAt_, now);
  gone.swap(directories_);
  index_.clear();
  size_ = 0;
}

void EntryTable::beginChange(EntryName entry) {
  Dropped dropped;
  {
    std::lock_guard lock(mutex_);
    auto& change = changes_[{entry.directory, std::string(entry.name)}];
    change.overlapped |= ++change.count > 1;
    if (auto* directory = directoryOf(entry.directory)) unsettle(*directory, entry.name, dropped);
  }
  report(dropped);
}

bool EntryTable::endChange(EntryName entry, std::optional<InodeId> result, Instant askedAt,
                           Instant now) {
  Dropped dropped;
  bool known = false;
  {
    std::lock_guard lock(mutex_);
    auto change = changes_.find({entry.directory, std::string(entry.name)});
    known = result && !change->second.overlapped && !isRecalledSince(entry, askedAt) &&
            isEntryName(entry.name);
    if (--change->second.count == 0) changes_.erase(change);
    for (auto slot : {slotOf(entry), slotOf({entry.directory, {}})})
      changedAt_[slot] = std::max(changedAt_[slot], now);
    // The reply to a removal grants no delegation, so only a complete directory has that result.
    if (known && *result != kNoInode) insert(entry, {.inode = *result}, dropped);
    auto* directory = directoryOf(entry.directory);
    if (directory != nullptr && !known) setComplete(*directory, false);
    if (known && *result == kNoInode)
      known = directory != nullptr && findIn(*directory, entry).has_value();
  }
  report(dropped);
  return known;
}

size_t EntryTable::room() const {
  const auto lock = mutex_.share();
  if (!directories_.empty() && isIdle(directories_.back())) return limit_;
  return limit_ - std::min(limit_, size_ + 1);  // their directory may be new too
}

void EntryTable::release(InodeId id) {
  std::lock_guard lock(mutex_);
  auto* directory = directoryOf(id);
  if (directory == nullptr) return;
  directory->released = true;
  directory->usedAt = ticks_;
  released_.insert(id);
}

void EntryTable::tick() {
  Directories gone;  // freed without the lock
  {
    std::lock_guard lock(mutex_);
    reorderUsed();
    ++ticks_;
    std::erase_if(released_, [&](InodeId id) {
      const auto* directory = directoryOf(id);
      if (directory == nullptr || !directory->released) return true;
      if (ticks_ - directory->usedAt < kReleasedTicks) return false;
      moveOut(id, gone);
      return true;
    });
  }
  report(gone);
}

size_t EntryTable::size() const {
  const auto lock = mutex_.share();
  return size_;
}

size_t EntryTable::slotOf(EntryName entry) {
  constexpr int kWeakBits = 32;  // the low bits of a multiplicative hash
  return ((std::hash<InodeId>{}(entry.directory) >> kWeakBits) + NameHash{}(entry.name)) %
         kStampSlots;
}

void EntryTable::report(const Dropped& dropped) const {
  for (auto inode : dropped) onDropped_(inode);
}

void EntryTable::report(const Directories& gone) const {
  for (const auto& directory : gone)
    for (const auto& [name, target] : directory.entries)
      if (target.inode != kNoInode) onDropped_(target.inode);
}

void EntryTable::moveOut(InodeId id, Directories& gone) {
  const auto directory = index_.extract(id).mapped();
  setComplete(*directory, false);
  size_ -= directory->entries.size() + 1;
  gone.splice(gone.end(), directories_, directory);
}

bool EntryTable::isRecalledSince(EntryName entry, Instant askedAt) const {
  return std::max({clearedAt_, recalledAt_[slotOf(entry)],
                   recalledAt_[slotOf({entry.directory, {}})]}) > askedAt;
}

bool EntryTable::isChanging(EntryName entry) const {
  return !changes_.empty() && changes_.contains({entry.directory, std::string(entry.name)});
}

EntryTable::Directory* EntryTable::directoryOf(InodeId id) {
  auto indexed = index_.find(id);
  return indexed == index_.end() ? nullptr : &*indexed->second;
}

// Makes the directory the most recently used one, and adds it if necessary.
EntryTable::Directory& EntryTable::use(InodeId id) {
  reorderUsed();
  auto [indexed, added] = index_.try_emplace(id);
  if (added) {
    Directory& directory = directories_.emplace_front();
    directory.id = id;
    directory.quietSince = Clock::now();
    indexed->second = directories_.begin();
    ++size_;
  }
  directories_.splice(directories_.begin(), directories_, indexed->second);
  indexed->second->usedAt = ticks_;
  indexed->second->released = false;
  return *indexed->second;
}

void EntryTable::reorderUsed() {
  for (const InodeId id : used_.takeAll())
    if (const auto indexed = index_.find(id); indexed != index_.end())
      directories_.splice(directories_.begin(), directories_, indexed->second);
}

void EntryTable::insert(EntryName entry, Target target, Dropped& dropped) {
  auto& directory = use(entry.directory);
  if (auto old = directory.entries.find(entry.name); old != directory.entries.end()) {
    if (old->second.inode == target.inode) {
      old->second.foreign = target.foreign;
      return;
    }
    erase(directory, old, dropped);
  }
  if (target.inode == kNoInode && directory.negative >= kNegativeMax)
    dropNegatives(directory, dropped);
  shrinkTo(limit_ - 1, dropped);
  directory.entries.try_emplace(std::string(entry.name), target);
  directory.negative += target.inode == kNoInode ? 1 : 0;
  ++size_;
}

void EntryTable::erase(Directory& directory, Entries::iterator entry, Dropped& dropped) {
  if (entry->second.inode == kNoInode)
    --directory.negative;
  else
    dropped.push_back(entry->second.inode);
  directory.entries.erase(entry);
  --size_;
}

// Drops an entry that is about to change.
void EntryTable::unsettle(Directory& directory, std::string_view name, Dropped& dropped) {
  directory.quietSince = Clock::now();
  if (auto found = directory.entries.find(name); found != directory.entries.end())
    erase(directory, found, dropped);
}

void EntryTable::dropNegatives(Directory& directory, Dropped& dropped) {
  constexpr size_t kNegativeKept = kNegativeMax - (kNegativeMax / 16);
  while (directory.negative > kNegativeKept) {
    const auto entry = sweepBucket(directory.entries, directory.hand, [](const Slot& slot) {
      return slot.inode != kNoInode || slot.spare();
    });
    if (entry != directory.entries.end()) erase(directory, entry, dropped);
  }
}

// Idle directories come first, then large ones. Plain LRU would evict the few entries on the path
// to a huge directory, which every open needs.
EntryTable::Directories::iterator EntryTable::chooseVictim() {
  auto candidate = std::prev(directories_.end());
  if (candidate->entries.empty() || isIdle(*candidate)) return candidate;
  auto victim = directories_.begin();
  for (size_t i = 0; i < kVictimsMax && candidate != directories_.begin(); ++i, --candidate)
    if (candidate->entries.size() >= victim->entries.size()) victim = candidate;
  return victim;
}

// Within a directory, the CLOCK algorithm spares entries in use. After it has spared some, the
// least recently used directory is tried, so that a large directory in use loses nothing while
// small ones are cold. The first directory stays in the table.
void EntryTable::shrinkTo(size_t size, Dropped& dropped) {
  constexpr size_t kSparedMax = 32;  // buckets, for one eviction
  for (size_t spared = 0; size_ > size;) {
    const auto victim = spared % 2 == 0 ? chooseVictim() : std::prev(directories_.end());
    if (victim->entries.empty()) {
      setComplete(*victim, false);
      index_.erase(victim->id);
      directories_.erase(victim);
      --size_;
      continue;
    }
    const bool maySpare = spared < kSparedMax && !isIdle(*victim);
    const auto entry = sweepBucket(victim->entries, victim->hand,
                                   [&](const Slot& slot) { return maySpare && slot.spare(); });
    if (entry != victim->entries.end()) {
      setComplete(*victim, false);
      erase(*victim, entry, dropped);
      spared = 0;
      continue;
    }
    ++spared;
    if (victim != directories_.begin())
      directories_.splice(std::next(directories_.begin()), directories_, victim);
  }
}

}  // namespace trainfs::client
