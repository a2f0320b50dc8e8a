#include "client/memory_cache/memory_cache.h"

#include <algorithm>
#include <unordered_set>
#include <utility>

#include "client/base/buffer_pool.h"
#include "client/memory_cache/usable_memory.h"

namespace trainfs::client {

void MemoryCache::setLimit(uint64_t bytes) {
  wantedBytes_ = bytes;
  updateLimit();
}

// The kernel reclaims lazy pages, but not their commitment, so the cache has to make way itself.
void MemoryCache::updateLimit() {
  const auto uncommitted = wantedBytes_ != 0 ? uncommittedBytes(root_) : std::nullopt;
  const MutexLock lock(mutex_);
  uint64_t bytes = wantedBytes_;
  const uint64_t ownBytes = (slots_.size() - empty_.size()) * Segment::kBytes;
  if (uncommitted) bytes = std::min(bytes, (*uncommitted + ownBytes) / kCommitShare);
  limitBytes_ = bytes;
  if (usedBytes() <= bytes) return;
  shards_.forEach([](Shard& shard) {
    const MutexLock shardLock(shard.mutex);
    for (Open& open : shard.open) closeSegment(open);
  });
  shrink();
}

MemoryCache::Shard& MemoryCache::nextShard() {
  const auto count = std::clamp<uint64_t>(limitBytes_ / kShardBytes, 1, Stripes<Shard>::kCount);
  return shards_.at(filesCreated_++ % count);
}

// ---- filling ----

std::optional<MemoryCache::Block> MemoryCache::reserve(File& file, FileRange range, Stay stay) {
  if (auto block = reserveInOpenSegment(file, range, stay)) return block;
  const MutexLock opening(file.shard_.opening);
  do {  // another thread may have opened a segment meanwhile, or may fill the new one
    if (auto block = reserveInOpenSegment(file, range, stay)) return block;
  } while (openSegment(file, stay));
  const MutexLock shardLock(file.shard_.mutex);
  countMiss(file, range.lengthBytes);
  return std::nullopt;
}

std::optional<MemoryCache::Block> MemoryCache::reserveInOpenSegment(File& file, FileRange range,
                                                                    Stay stay) {
  Shard& shard = file.shard_;
  const MutexLock lock(shard.mutex);
  if (file.passLeftBytes_ == 0) {
    file.passLeftBytes_ = file.sizeBytes_;
    file.passesBeganAt_ = {clock_.load(), file.passesBeganAt_[0], file.passesBeganAt_[1]};
  }
  Open& open = shard.open.at(static_cast<size_t>(stay));
  if (open.slot == nullptr) return std::nullopt;
  const uint64_t left = Segment::kBytes - open.usedBytes;
  if (range.lengthBytes > left) {
    // A range is split only after whole checksum blocks, which an OSS sends without reading them.
    range.lengthBytes = left / kBlockBytes * kBlockBytes;
    if (range.lengthBytes == 0) return std::nullopt;
  }
  countMiss(file, range.lengthBytes);
  std::byte* memory = open.slot->segment->memory() + open.usedBytes;
  const size_t pages = (range.lengthBytes + Segment::kPageBytes - 1) / Segment::kPageBytes;
  open.usedBytes = std::min(open.usedBytes + pages * Segment::kPageBytes, Segment::kBytes);
  return pinned(shard, *open.slot, range, memory);
}

void MemoryCache::countMiss(File& file, uint64_t bytes) {
  file.passLeftBytes_ -= std::min(file.passLeftBytes_, bytes);
  clock_ += bytes;
}

void MemoryCache::insert(File& file, const Block& block) {
  const MutexLock lock(file.shard_.mutex);
  const auto next = file.entries_.upper_bound(block.range.offsetBytes);
  if (next != file.entries_.end() && next->second.offsetBytes < block.range.endBytes()) return;
  file.entries_.emplace_hint(next, block.range.endBytes(),
                             File::Entry{block.range.offsetBytes, block.memory.get(), block.slot});
  block.slot->entries.emplace_back(&file, block.range.endBytes());
  ++entries_;
}

MemoryCache::Block MemoryCache::pinned(Shard& shard, Slot& slot, FileRange range,
                                       std::byte* memory) {
  slot.segment->pin();
  slot.usedAt = clock_.load();
  if (slot.stay == Stay::kLasting &&
      std::find(shard.dirty.rbegin(), shard.dirty.rend(), &slot) == shard.dirty.rend())
    shard.dirty.push_back(&slot);
  return {range, {memory, [segment = slot.segment](std::byte*) { segment->unpin(); }}, &slot};
}

// Taking lazy pages back is slow, so it happens without the cache's mutex.
bool MemoryCache::openSegment(const File& file, Stay stay) {
  Shard& shard = file.shard_;
  MutexLock shardLock(shard.mutex);
  Open& open = shard.open.at(static_cast<size_t>(stay));
  closeSegment(open);
  const uint64_t passesBeganAt = file.passesBeganAt_.back();
  shardLock.unlock();

  MutexLock lock(mutex_);
  Slot* slot = takeSlot(stay, passesBeganAt);
  if (slot == nullptr) return false;
  slot->shard = &shard;
  slot->stay = stay;
  lock.unlock();
  if (!slot->segment->beginFilling()) {
    lock.lock();
    retire(*slot);
    slot->segment->unpin();
    return false;
  }
  shardLock.lock();
  open = {slot, BufferPool::kShiftBytes};
  return true;
}

// The slot is pinned, and in the list for its stay.
MemoryCache::Slot* MemoryCache::takeSlot(Stay stay, uint64_t passesBeganAt) {
  if (stay == Stay::kBrief) retireOldBrief();
  while (usedBytes() + Segment::kBytes > limitBytes_)
    if (!evict(passesBeganAt)) return nullptr;
  Slot* slot = firstUnpinned(free_);
  if (slot == nullptr) {
    if (empty_.empty() && !addSlots()) return nullptr;
    slot = empty_.begin()->second;
  }
  slot->segment->pin();
  moveTo(stay == Stay::kBrief ? brief_ : recent_, *slot, clock_);
  while (recent_.size() > recentMax()) {
    Slot& first = *recent_.begin()->second;
    first.usedAt = clock_.load();
    moveTo(main_, first, first.usedAt);
  }
  return slot;
}

void MemoryCache::closeSegment(Open& open) {
  if (open.slot != nullptr) std::exchange(open.slot, nullptr)->segment->unpin();
}

bool MemoryCache::addSlots() {
  const auto commit =
      uncommittedBytes(root_) ? Segment::Commit::kWhileInUse : Segment::Commit::kNever;
  const auto mapping = Segment::map(kSegmentsPerMapping, commit);
  if (!mapping) return false;
  for (size_t i = 0; i < kSegmentsPerMapping; ++i) {
    std::shared_ptr<std::byte> memory(mapping, mapping.get() + i * Segment::kBytes);
    Slot& slot = slots_.emplace_back();
    slot.segment = std::make_shared<Segment>(std::move(memory), commit);
    slot.list = &empty_;
    slot.position = empty_.emplace(clock_.load(), &slot);
  }
  return true;
}

// ---- reading ----

void MemoryCache::find(File& file, std::vector<FileRange>& ranges, std::vector<Block>* found) {
  Shard& shard = file.shard_;
  const MutexLock lock(shard.mutex);
  for (const FileRange range : std::exchange(ranges, {})) {
    uint64_t at = range.offsetBytes;
    for (auto next = file.entries_.upper_bound(at);
         next != file.entries_.end() && next->second.offsetBytes < range.endBytes(); ++next) {
      const auto& entry = next->second;
      const uint64_t begin = std::max(at, entry.offsetBytes);
      if (at < begin) ranges.push_back({at, begin - at});
      at = std::min(next->first, range.endBytes());
      if (found == nullptr) continue;
      clock_ += at - begin;
      found->push_back(pinned(shard, *entry.slot, {begin, at - begin},
                              entry.memory + (begin - entry.offsetBytes)));
    }
    if (at < range.endBytes()) ranges.push_back({at, range.endBytes() - at});
  }
}

bool MemoryCache::secure(const Block& block) {
  if (block.slot->segment->secure({block.memory.get(), block.range.lengthBytes})) return true;
  const MutexLock lock(mutex_);
  lose(*block.slot);
  return false;
}

// ---- evicting ----

size_t MemoryCache::recentMax() const {
  return std::max<size_t>(2, limitBytes_ / Segment::kBytes / kRecentShare);
}

size_t MemoryCache::briefMax() const {
  const uint64_t share = limitBytes_ / Segment::kBytes / kBriefShare;
  return std::min<size_t>(std::max(share, kBriefSegmentsLeast), recentMax());
}

// Makes room for one more. Segments with unread data are pinned, and stay beyond the limit.
void MemoryCache::retireOldBrief() {
  const size_t kept = briefMax() - 1;
  auto next = brief_.begin();
  for (size_t old = brief_.size() - std::min(brief_.size(), kept); old != 0; --old)
    if (Slot& slot = *(next++)->second; !slot.segment->isPinned()) retire(slot);
}

MemoryCache::Slot* MemoryCache::firstUnpinned(const Slots& list) {
  for (const auto& [time, slot] : list)
    if (!slot->segment->isPinned()) return slot;
  return nullptr;
}

// A hit only notes its time in the slot. This moves such slots to their place in the order.
MemoryCache::Slot* MemoryCache::leastRecentlyUsed() {
  for (;;) {
    Slot* slot = firstUnpinned(main_);
    if (slot == nullptr || slot->usedAt <= slot->position->first) return slot;
    moveTo(main_, *slot, slot->usedAt);
  }
}

// Two passes over a file span a whole epoch, however the epochs are shuffled. A segment that was
// not used in that time is therefore no part of the data set.
bool MemoryCache::evict(uint64_t passesBeganAt) {
  auto isUnused = [this, since = std::max(passesBeganAt, pausedAt_)](const Slot* slot) {
    if (slot == nullptr) return false;
    const uint64_t usedAt = slot->usedAt;  // before the clock, which is then not behind it
    return usedAt <= since || (clock_ - usedAt) / kUnusedLimits > limitBytes_;
  };
  Slot* victim = firstUnpinned(recent_);
  Slot* oldest = leastRecentlyUsed();
  if (oldest != nullptr && !isUnused(victim) && (isUnused(oldest) || recent_.size() < recentMax()))
    victim = oldest;
  if (victim == nullptr) victim = firstUnpinned(brief_);
  if (victim != nullptr) retire(*victim);
  return victim != nullptr;
}

void MemoryCache::shrink() {
  while (usedBytes() > limitBytes_) {
    Slot* victim = firstUnpinned(brief_);
    if (victim == nullptr) victim = leastRecentlyUsed();
    if (victim == nullptr) victim = firstUnpinned(recent_);
    if (victim == nullptr) return;
    retire(*victim);
  }
}

// No block from reserve() may be outstanding: the segment is sealed, or had no pin under the mutex.
// A hit may have pinned it since. Its memory is not reused until that pin has gone.
void MemoryCache::retire(Slot& slot) {
  moveTo(free_, slot, clock_);
  const MutexLock lock(slot.shard->mutex);
  entries_ -= slot.entries.size();
  for (const auto& [file, end] : std::exchange(slot.entries, {})) file->entries_.erase(end);
}

bool MemoryCache::retireIfEmpty(Slot& slot) {
  MutexLock lock(slot.shard->mutex);
  if (!slot.entries.empty() || slot.segment->isPinned()) return false;
  lock.unlock();
  retire(slot);
  return true;
}

void MemoryCache::lose(Slot& slot) {
  if (!isInUse(slot)) return;
  reclaimedBytes_ += Segment::kBytes;
  retire(slot);
}

void MemoryCache::drop(File& file) {
  std::unordered_set<Slot*> slots;
  const MutexLock lock(mutex_);
  MutexLock shardLock(file.shard_.mutex);
  for (const auto& [end, entry] : file.entries_) {
    if (slots.insert(entry.slot).second)
      std::erase_if(entry.slot->entries, [&](const auto& key) { return key.first == &file; });
  }
  entries_ -= file.entries_.size();
  shardLock.unlock();
  // NOLINTNEXTLINE(bugprone-nondeterministic-pointer-iteration-order): free slots are all alike
  for (Slot* slot : slots) retireIfEmpty(*slot);
}

void MemoryCache::moveTo(Slots& list, Slot& slot, uint64_t time) {
  auto node = slot.list->extract(slot.position);
  node.key() = time;
  slot.position = list.insert(std::move(node));
  slot.list = &list;
  segmentsInUse_ = recent_.size() + main_.size() + brief_.size();
}

// ---- returning memory ----

void MemoryCache::trim(const File& file) {
  makeIdleLazy(file.shard_, kDirtyMax);
}

// If a reader pins a segment in between, that reader marks it as dirty again.
void MemoryCache::makeIdleLazy(Shard& shard, size_t dirtyMax) {
  std::vector<Slot*> idle;
  MutexLock lock(shard.mutex);
  for (auto at = shard.dirty.begin(); at != shard.dirty.end() && shard.dirty.size() > dirtyMax;) {
    if ((*at)->segment->isPinned()) {
      ++at;
      continue;
    }
    idle.push_back(*at);
    at = shard.dirty.erase(at);
  }
  lock.unlock();
  for (Slot* slot : idle) slot->segment->makeLazy();
}

void MemoryCache::tick() {
  updateLimit();
  MutexLock lock(mutex_);
  const uint64_t now = clock_;
  idleTicks_ = std::exchange(clockAtTick_, now) == now ? idleTicks_ + 1 : 0;
  if (idleTicks_ == kPauseTicks) pausedAt_ = now;
  const bool isIdle = idleTicks_ != 0;
  lock.unlock();
  shards_.forEach([isIdle](Shard& shard) {
    MutexLock shardLock(shard.mutex);
    for (Open& open : shard.open)
      if (isIdle && open.slot != nullptr && open.slot->entries.empty()) closeSegment(open);
    shardLock.unlock();
    makeIdleLazy(shard, 0);
  });
  if (isIdle) makeBriefLazy();
  checkSome();
  discardFree();
}

// These are not made lazy after each use, because they are about to be filled again.
void MemoryCache::makeBriefLazy() {
  std::vector<Slot*> slots;
  MutexLock lock(mutex_);
  for (const auto& [time, slot] : brief_) slots.push_back(slot);
  lock.unlock();
  for (Slot* slot : slots) slot->segment->makeLazy();
}

// khugepaged can turn lazy pages into ordinary ones, so this also repeats the advice.
void MemoryCache::checkSome() {
  MutexLock lock(mutex_);
  for (size_t left = std::min(kCheckedPerTick, slots_.size()); left != 0; --left) {
    Slot& slot = slots_[hand_++ % slots_.size()];
    if (!isInUse(slot) || slot.segment->isPinned() || retireIfEmpty(slot)) continue;
    slot.segment->pin();
    lock.unlock();
    const bool resident = slot.segment->isResident();
    lock.lock();
    if (!resident) lose(slot);
    slot.segment->unpin();
    lock.unlock();
    slot.segment->makeLazy(true);
    lock.lock();
  }
}

void MemoryCache::discardFree() {
  MutexLock lock(mutex_);
  for (size_t left = free_.size(); left != 0; --left) {
    Slot* slot = firstUnpinned(free_);
    if (slot == nullptr) return;
    moveTo(discarding_, *slot, clock_);
    lock.unlock();
    slot->segment->discard();
    lock.lock();
    moveTo(empty_, *slot, clock_);
  }
}

}  // namespace trainfs::client
