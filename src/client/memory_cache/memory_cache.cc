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
  const std::lock_guard lock(mutex_);
  uint64_t bytes = wantedBytes_;
  const uint64_t ownBytes = (slots_.size() - empty_.size()) * Segment::kBytes;
  if (uncommitted) bytes = std::min(bytes, (*uncommitted + ownBytes) / kCommitShare);
  limitBytes_ = bytes;
  if (usedBytes_ > bytes) closeSegment();
  shrink();
}

// ---- filling ----

std::optional<MemoryCache::Block> MemoryCache::reserve(File& file, FileRange range) {
  const std::lock_guard lock(mutex_);
  if (file.passLeftBytes_ == 0) {
    file.passLeftBytes_ = file.sizeBytes_;
    file.passesBeganAt_ = {clock_, file.passesBeganAt_[0], file.passesBeganAt_[1]};
  }
  // A range is split only after whole checksum blocks, which an OSS sends without reading them.
  auto fitting = [&]() -> uint64_t {
    const uint64_t left = open_ == nullptr ? 0 : Segment::kBytes - openUsedBytes_;
    return range.lengthBytes <= left ? range.lengthBytes : left / kBlockBytes * kBlockBytes;
  };
  const bool hasSpace = fitting() != 0 || openSegment(file);
  if (hasSpace) range.lengthBytes = fitting();
  file.passLeftBytes_ -= std::min(file.passLeftBytes_, range.lengthBytes);
  clock_ += range.lengthBytes;
  if (!hasSpace) return std::nullopt;
  std::byte* memory = open_->segment->memory() + openUsedBytes_;
  const size_t pages = (range.lengthBytes + Segment::kPageBytes - 1) / Segment::kPageBytes;
  openUsedBytes_ = std::min(openUsedBytes_ + pages * Segment::kPageBytes, Segment::kBytes);
  return pinned(*open_, range, memory);
}

void MemoryCache::insert(File& file, const Block& block) {
  const std::lock_guard lock(mutex_);
  const auto next = file.entries_.upper_bound(block.range.offsetBytes);
  if (next != file.entries_.end() && next->second.offsetBytes < block.range.endBytes()) return;
  file.entries_.emplace_hint(next, block.range.endBytes(),
                             File::Entry{block.range.offsetBytes, block.memory.get(), block.slot});
  block.slot->entries.emplace_back(&file, block.range.endBytes());
  ++entries_;
  updateUsedBytes();
}

MemoryCache::Block MemoryCache::pinned(Slot& slot, FileRange range, std::byte* memory) {
  slot.segment->pin();
  slot.usedAt = clock_;
  if (slot.list == &main_) moveTo(main_, slot);
  if (!std::exchange(slot.dirty, true)) dirty_.push_back(&slot);
  if (dirty_.size() > kDirtyMax) needsTrim_ = true;
  return {range, {memory, [segment = slot.segment](std::byte*) { segment->unpin(); }}, &slot};
}

bool MemoryCache::openSegment(const File& file) {
  closeSegment();
  while (usedBytes_ + Segment::kBytes > limitBytes_)
    if (!evictFor(file)) return false;
  open_ = firstUnpinned(free_);
  if (open_ == nullptr) {
    if (empty_.empty() && !addSlots()) return false;
    open_ = empty_.front();
  }
  open_->segment->pin();
  if (!open_->segment->beginFilling()) {
    closeSegment();
    return false;
  }
  openUsedBytes_ = BufferPool::kShiftBytes;
  moveTo(recent_, *open_);
  while (recent_.size() > recentMax()) {
    recent_.front()->usedAt = clock_;
    moveTo(main_, *recent_.front());
  }
  return true;
}

void MemoryCache::closeSegment() {
  if (open_ != nullptr) std::exchange(open_, nullptr)->segment->unpin();
}

bool MemoryCache::addSlots() {
  const auto commit =
      uncommittedBytes(root_) ? Segment::Commit::kWhileInUse : Segment::Commit::kNever;
  const auto mapping = Segment::map(kSegmentsPerMapping, commit);
  if (!mapping) return false;
  for (size_t i = 0; i < kSegmentsPerMapping; ++i) {
    std::shared_ptr<std::byte> memory(mapping, mapping.get() + i * Segment::kBytes);
    Slot& slot =
        slots_.emplace_back(Slot{std::make_shared<Segment>(std::move(memory), commit), &empty_});
    slot.position = empty_.insert(empty_.end(), &slot);
  }
  return true;
}

// ---- reading ----

void MemoryCache::find(File& file, std::vector<FileRange>& ranges, std::vector<Block>* found) {
  const std::lock_guard lock(mutex_);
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
      found->push_back(
          pinned(*entry.slot, {begin, at - begin}, entry.memory + (begin - entry.offsetBytes)));
    }
    if (at < range.endBytes()) ranges.push_back({at, range.endBytes() - at});
  }
}

bool MemoryCache::secure(const Block& block) {
  if (block.slot->segment->secure({block.memory.get(), block.range.lengthBytes})) return true;
  const std::lock_guard lock(mutex_);
  lose(*block.slot);
  return false;
}

// ---- evicting ----

size_t MemoryCache::recentMax() const {
  return std::max<size_t>(2, limitBytes_ / Segment::kBytes / kRecentShare);
}

MemoryCache::Slot* MemoryCache::firstUnpinned(const Slots& list) {
  const auto found =
      std::ranges::find_if(list, [](const Slot* slot) { return !slot->segment->isPinned(); });
  return found == list.end() ? nullptr : *found;
}

// Two passes over a file span a whole epoch, however the epochs are shuffled. A segment that was
// not used in that time is therefore no part of the data set.
bool MemoryCache::evictFor(const File& file) {
  auto isUnused = [&](const Slot* slot) {
    return slot != nullptr && (slot->usedAt <= std::max(file.passesBeganAt_.back(), pausedAt_) ||
                               (clock_ - slot->usedAt) / kUnusedLimits > limitBytes_);
  };
  Slot* victim = firstUnpinned(recent_);
  Slot* oldest = firstUnpinned(main_);
  if (oldest != nullptr && !isUnused(victim) && (isUnused(oldest) || recent_.size() < recentMax()))
    victim = oldest;
  if (victim != nullptr) retire(*victim);
  return victim != nullptr;
}

void MemoryCache::shrink() {
  while (usedBytes_ > limitBytes_) {
    Slot* victim = firstUnpinned(main_);
    if (victim == nullptr) victim = firstUnpinned(recent_);
    if (victim == nullptr) return;
    retire(*victim);
  }
}

// No block from reserve() may be outstanding: the segment is sealed or has no pin.
void MemoryCache::retire(Slot& slot) {
  entries_ -= slot.entries.size();
  for (const auto& [file, end] : std::exchange(slot.entries, {})) file->entries_.erase(end);
  moveTo(free_, slot);
}

void MemoryCache::lose(Slot& slot) {
  if (!isInUse(slot)) return;
  reclaimedBytes_ += Segment::kBytes;
  retire(slot);
}

void MemoryCache::drop(File& file) {
  const std::lock_guard lock(mutex_);
  std::unordered_set<Slot*> slots;
  for (const auto& [end, entry] : file.entries_) slots.insert(entry.slot);
  entries_ -= file.entries_.size();
  // NOLINTNEXTLINE(bugprone-nondeterministic-pointer-iteration-order): free slots are all alike
  for (Slot* slot : slots) {
    std::erase_if(slot->entries, [&](const auto& entry) { return entry.first == &file; });
    if (slot->entries.empty() && !slot->segment->isPinned()) retire(*slot);
  }
  updateUsedBytes();
}

void MemoryCache::moveTo(Slots& list, Slot& slot) {
  list.splice(list.end(), *slot.list, slot.position);
  slot.list = &list;
  updateUsedBytes();
}

void MemoryCache::updateUsedBytes() {
  usedBytes_ = (recent_.size() + main_.size()) * Segment::kBytes + entries_ * kEntryBytes;
}

// ---- returning memory ----

// If a reader pins the segment in between, that reader puts it into dirty_ again.
void MemoryCache::trim() {
  if (!needsTrim_) return;
  std::unique_lock lock(mutex_);
  while (dirty_.size() > kDirtyMax) {
    const auto idle =
        std::ranges::find_if(dirty_, [](const Slot* slot) { return !slot->segment->isPinned(); });
    if (idle == dirty_.end()) return;
    Slot& slot = **idle;
    dirty_.erase(idle);
    slot.dirty = false;
    lock.unlock();
    slot.segment->makeLazy();
    lock.lock();
  }
  needsTrim_ = false;
}

void MemoryCache::tick() {
  updateLimit();
  std::vector<Slot*> idle;
  {
    const std::lock_guard lock(mutex_);
    idleTicks_ = std::exchange(clockAtTick_, clock_) == clock_ ? idleTicks_ + 1 : 0;
    if (idleTicks_ == kPauseTicks) pausedAt_ = clock_;
    if (open_ != nullptr && idleTicks_ != 0 && open_->entries.empty()) closeSegment();
    shrink();
    for (Slot* slot : std::exchange(dirty_, {})) {
      slot->dirty = slot->segment->isPinned();
      if (slot->dirty)
        dirty_.push_back(slot);
      else
        idle.push_back(slot);
    }
  }
  for (Slot* slot : idle) slot->segment->makeLazy();
  checkSome();
  discardFree();
}

// khugepaged can turn lazy pages into ordinary ones, so this also repeats the advice.
void MemoryCache::checkSome() {
  std::unique_lock lock(mutex_);
  for (size_t left = std::min(kCheckedPerTick, slots_.size()); left != 0; --left) {
    Slot& slot = slots_[hand_++ % slots_.size()];
    if (!isInUse(slot) || slot.segment->isPinned()) continue;
    if (slot.entries.empty()) {
      retire(slot);
      continue;
    }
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
  std::unique_lock lock(mutex_);
  for (size_t left = free_.size(); left != 0; --left) {
    Slot* slot = firstUnpinned(free_);
    if (slot == nullptr) return;
    moveTo(discarding_, *slot);
    lock.unlock();
    slot->segment->discard();
    lock.lock();
    moveTo(empty_, *slot);
  }
}

}  // namespace trainfs::client
