#include "client/cache/write_state.h"

#include "striping/layout.h"

namespace trainfs::client {

uint64_t Allocation::neededBy(FileRange range, uint64_t sizeBytes) const {
  const uint64_t end = roundUpToAllocation(range.endBytes());
  const bool mayFillHole = !isDense_ || range.offsetBytes > sizeBytes;
  const uint64_t from = mayFillHole ? range.offsetBytes / kAllocationBytes * kAllocationBytes
                                    : roundUpToAllocation(sizeBytes);
  return end - std::min(end, from);
}

void Allocation::noteWrite(FileRange range, uint64_t sizeBytes) {
  writtenBytes_ += neededBy(range, sizeBytes);
  noteSeek(range.offsetBytes, sizeBytes);
}

uint64_t Allocation::estimate(uint64_t sizeBytes) const {
  const uint64_t all = roundUpToAllocation(sizeBytes);
  return !isDense_ && writtenBytes_ != 0 ? std::min(all, writtenBytes_) : all;
}

void SyncState::noteChange(const ObjectRef& object, uint64_t verifier, RecordFile* records,
                           Losses& losses) {
  if (verifier == 0) return;  // there is no such object
  auto [at, added] = objects_.try_emplace(object.object, Unsynced{object.chain, verifier});
  if (!added && at->second.verifier == verifier) return;
  if (!added) losses.add();
  at->second.verifier = verifier;
  const auto& [inode, generation, component, stripe] = object.object;
  at->second.record = shareRecord(
      records, UnsyncedRecord{inode, generation, component, stripe, object.chain, verifier});
}

UnsyncedObjects SyncState::take(InodeId id, const Layout* layout) {
  auto objects = std::exchange(objects_, {});
  if (layout == nullptr) return objects;
  // The file may have moved while the inode was not cached.
  std::erase_if(objects, [&](auto& entry) { return entry.first.generation < layout->generation; });
  if (isPastUnknown_)
    for (const auto& placed : striping::objectsOf(id, *layout, true))
      objects.emplace(placed.object, Unsynced{placed.chain});
  return objects;
}

void SyncState::putBack(const ObjectId& object, const Unsynced& change, Losses& losses) {
  const auto [at, added] = objects_.try_emplace(object, change);
  if (!added && at->second.verifier != change.verifier) losses.add();
}

void SyncState::noteFailure(bool isBeyondSize) {
  ++failures_;
  isPastUnknown_ = true;
  hasStrayBytes_ |= isBeyondSize;
}

Forgotten::Past SyncState::takePast(const Losses& losses) {
  return {std::move(objects_), losses.untold(), hasStrayBytes_, losses.recorded()};
}

void SyncState::restore(Forgotten::Past past, Losses& losses) {
  objects_ = std::move(past.unsynced);
  hasStrayBytes_ = past.strayBytes;
  if (past.lossUntold) losses.addForHandles();
}

}  // namespace trainfs::client
