// What this client's writes have done to the objects of one file. Parts of Inode, whose mutex
// guards them.
#pragma once

#include <algorithm>
#include <cstdint>
#include <utility>

#include "client/cache/forgotten.h"
#include "client/cache/losses.h"
#include "trainfs/types.h"

namespace trainfs::client {

// How many bytes the file has allocated. `sizeBytes` is always its size before the operation.
class Allocation {
 public:
  // Every byte was appended, so the allocated bytes follow from the size.
  bool isDense() const { return isDense_; }
  void noteHole() { isDense_ = false; }
  // A write begins at that offset, or the size is set to it.
  void noteSeek(uint64_t offsetBytes, uint64_t sizeBytes) { isDense_ &= offsetBytes <= sizeBytes; }
  // For attributes that cover all of this client's writes.
  void adopt(const Attributes& recorded) { isDense_ = recorded.usedBytes >= recorded.sizeBytes; }

  // The most that a write allocates. Overwriting takes nothing where no hole can be.
  uint64_t neededBy(FileRange range, uint64_t sizeBytes) const;
  void noteWrite(FileRange range, uint64_t sizeBytes);
  // What was written here, or else as if the file had no holes.
  uint64_t estimate(uint64_t sizeBytes) const;

  // The MDS was told the allocated bytes after that many Unreported::changes.
  void noteMeasured(uint64_t changes) { measuredAt_ = std::max(measuredAt_, changes); }
  bool isMeasured(uint64_t changes) const { return measuredAt_ == changes; }

 private:
  uint64_t writtenBytes_ = 0;  // at most
  uint64_t measuredAt_ = 0;
  bool isDense_ = true;
};

// The objects that the next fsync must cover, and what failed changes may have left behind.
class SyncState {
 public:
  // An OST has acknowledged a change. Another verifier than before means that it has lost data.
  void noteChange(const ObjectRef& object, uint64_t verifier, RecordFile* records, Losses& losses);
  bool needsSync() const { return !objects_.empty() || isPastUnknown_; }
  // Returns the objects for a sync. `layout` may be null.
  UnsyncedObjects take(InodeId id, const Layout* layout);
  // For each object of a sync that has failed.
  void putBack(const ObjectId& object, const Unsynced& change, Losses& losses);
  // The file is new or was synced, so only the objects of noteChange() can be unsynced.
  void notePastKnown() { isPastUnknown_ = false; }
  // The file has moved, and its old objects are garbage.
  void dropObjects() { objects_.clear(); }

  // A part of the change may have happened.
  void noteFailure(bool isBeyondSize = false);
  uint32_t failures() const { return failures_; }
  // Returns true if a change has failed since the last call. The caller then fences the OSTs.
  bool takeUnfenced() { return std::exchange(fenced_, failures_) != failures_; }
  // A failed write may have left bytes beyond the size.
  bool hasStrayBytes() const { return hasStrayBytes_; }
  void noteResized() { hasStrayBytes_ = false; }

  // What must outlive the inode.
  Forgotten::Past takePast(const Losses& losses);
  void restore(Forgotten::Past past, Losses& losses);

 private:
  UnsyncedObjects objects_;
  uint32_t failures_ = 0, fenced_ = 0;
  bool isPastUnknown_ = true;  // a change has failed, or the inode was not cached until now
  bool hasStrayBytes_ = false;
};

}  // namespace trainfs::client
