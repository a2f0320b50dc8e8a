// The objects of one OST that belong to one data worker: files of raw bytes under DIR/objects,
// their sums, and which of them are durably clean. Format and rules: docs/formats/ost.md.
//
// Everything runs on the worker's reactor; an object's state has no mutex. Requests in flight for
// one object have the effect of some order of them; which one, when they touch the same blocks, is
// open. Errors are errnos for the client; EIO always comes with a log line that names the object.
// EAGAIN: the OST's lease ran out, or the registration is over in which the change was admitted,
// before it could begin; nothing was done.
#pragma once

#include <algorithm>
#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "oss/loop/cached_range.h"
#include "oss/loop/disk_queue.h"
#include "oss/loop/reactor.h"
#include "oss/store/block_scrubber.h"
#include "oss/store/block_sums.h"
#include "oss/store/lease.h"
#include "oss/store/object_cache.h"
#include "oss/store/object_cleaner.h"
#include "oss/store/object_index.h"
#include "oss/store/object_syncer.h"
#include "oss/store/range_lock.h"
#include "trainfs/protocol/loan.h"
#include "trainfs/result.h"

namespace trainfs::oss {

struct CloneStep;

class ObjectStore {
 public:
  // `name` is the OST's, for the log. What is passed by reference outlives the store. The store
  // may go only when nothing runs in it.
  ObjectStore(Reactor& reactor, ObjectIndex& index, std::string directory, std::string name,
              const ObjectStoreLimits& limits = {});
  ObjectStore(const ObjectStore&) = delete;

  // Before the first request.
  void setDisk(std::unique_ptr<DiskQueue> disk) { io_.setDisk(std::move(disk)); }
  DiskQueue& disk() { return io_.disk(); }
  // Asked about a file without a record. True: the object was synced and has not changed since, so
  // no crash explains that, and requests fail with EIO.
  void setMustHaveRecord(ObjectCache::MustHaveRecord check) {
    cache_.setMustHaveRecord(std::move(check));
  }

  struct Slice {
    bool missing = false;             // no such object
    std::span<const std::byte> data;  // what was there of the range, within `room`
    CachedRange cached;               // or where that is; keeps the object's state and descriptor
    std::vector<uint64_t> sums;       // of its pieces

    uint64_t lengthBytes() const { return data.size() + cached.range.lengthBytes; }
  };
  enum class Reading : uint8_t {
    kInPlace,   // whole blocks of a clean object stay in the page cache, if they are there
    kCopied,    // whole blocks are the reader's to verify
    kVerified,  // copied, and all compared with the sums at rest
  };
  // room: roomFor(range) bytes, which belong to the caller.
  Task<Result<Slice>> read(ObjectId id, FileRange range, std::span<std::byte> room,
                           Reading reading);
  static size_t roomFor(FileRange range);

  enum class Writing : uint8_t {
    kCached,
    kStreamed,  // large writes bypass the page cache once several are in flight
    kBehind,    // likewise, but at once: no program waits for the write
  };
  // Makes the object if need be. pieceSums: of the data's pieces, verified by the caller.
  Task<Status> write(ObjectId id, uint64_t offsetBytes, std::span<const std::byte> data,
                     const uint64_t* pieceSums, Admission admission,
                     Writing writing = Writing::kCached);

  struct Figures {
    bool exists = false;
    uint64_t sizeBytes = 0, usedBytes = 0;
    Time mtime;
    bool lost = false;  // see markLost()
    bool unsealed = false;  // only Groups sets it
  };
  // Each tells whether the object exists; none makes one.
  using Existed = Result<bool>;
  Task<Existed> punch(ObjectId id, FileRange range, Admission admission);
  Task<Existed> truncate(ObjectId id, uint64_t sizeBytes, Admission admission);
  using Urgency = ObjectSyncer::Urgency;
  Task<Existed> sync(ObjectId id, Urgency urgency = Urgency::kNow) {
    return syncer_.sync(id, urgency);
  }
  Task<Result<Figures>> stat(ObjectId id);
  Task<Eviction> evictPages(ObjectId id);  // from the page cache
  struct Place {
    bool exists = false;
    std::optional<uint64_t> offsetBytes;  // none: nothing of that kind from there on
  };
  // The first data or hole from `offsetBytes` on. The object's end is a hole. EIO also if it would
  // skip a hole for which the index has the checksum of data.
  Task<Result<Place>> seek(ObjectId id, uint64_t offsetBytes, Sought sought);
  // Whether a write of the range would take space: some of it is a hole, is beyond the end, or
  // is shared with a clone.
  Task<bool> wouldAllocate(ObjectId id, FileRange range);
  // One value for each block, which depends only on what a read of the whole block returns.
  // Empty: there is no such object. `blocks` is not empty.
  Task<Result<std::vector<uint64_t>>> contentChecksums(ObjectId id, BlockRange blocks);
  // The same for BulkOp::kChecksums, whose callers do not read the blocks without data. EIO if the
  // file has data in such a block.
  Task<Result<std::vector<uint64_t>>> confirmedChecksums(ObjectId id, BlockRange blocks);
  // What a reader on this machine needs to do without this store. ENOENT, EFBIG.
  Task<Result<Loan>> lend(ObjectId id);
  // Durably gone when it returns.
  Task<Status> destroy(ObjectId id);

  // Records that the object's data was on a former disk of this OST. Every request but stat() and
  // destroy() then fails with EIO. An object that has been written here stays as it is.
  Task<Status> markLost(ObjectId id);
  // Turns a lost object into an empty one, durably. Other objects stay as they are.
  Task<Status> resetLost(ObjectId id);

  // Durably no longer than that. A missing object stays missing.
  Task<Status> cut(ObjectId id, uint64_t sizeBytes, Admission admission);

  // ---- clones ----

  // Limits the steps that clients run at a time. False: none has ended for a second.
  Task<bool> takeCloneSlot();
  void releaseCloneSlot() { --cloning_; }
  // Whether the source is clean and has a step at that offset, and the target reaches it.
  Task<bool> canClone(ObjectId source, ObjectId target, uint64_t offsetBytes);
  struct Cloned {
    uint64_t digest = 0;     // see CloneStep; 0: the step was not possible, and added nothing
    uint64_t nextBytes = 0;  // the offset of the next step, or kBulkNowhere
  };
  // Asked before each part of a copy, where the file system cannot share blocks.
  using MayCopy = std::function<Status(uint64_t bytes)>;
  // Makes the target `offsetBytes` long, and durably appends the source's next step with its stored
  // checksums. The source may belong to another worker. Errors concern only the target.
  Task<Result<Cloned>> clone(ObjectId source, ObjectId target, uint64_t offsetBytes,
                             const MayCopy& mayCopy, Admission admission);
  // Whether some of the range is on the same disk blocks as another object.
  Task<bool> sharesBlocks(ObjectId id, FileRange range);

  // ---- for replicas ----

  static constexpr uint64_t kNoBlock = ~uint64_t{0};
  struct Checksums {
    bool exists = false, lost = false;
    uint64_t sizeBytes = 0;
    std::vector<uint64_t> sums;     // of the blocks asked for, as far as the object has them
    uint64_t nextBlock = kNoBlock;  // the blocks between those and this one are zeros
  };
  // What the blocks should hold; it reads only those without a checksum. EIO also if the disk has
  // lost writes of the object.
  Task<Result<Checksums>> checksums(ObjectId id, BlockRange blocks);
  // Blocks stay unproven through syncs and restarts, until setProven().
  Task<Unproven> unproven(ObjectId id);
  // Call this when the object has been compared with other replicas. It is durable.
  Task<Status> setProven(ObjectId id);
  // It is durable, and lasts as long as the object has unproven blocks.
  Task<Status> setFailedVote(ObjectId id, FailedVote vote);
  // EIO if a change of this range would fail because it keeps part of a corrupt block.
  Task<Status> checkEdges(ObjectId id, FileRange range);
  // Makes the object if need be.
  Task<Status> resize(ObjectId id, uint64_t sizeBytes, Admission admission);
  // As destroy(), for a caller that does not repeat it: a crash leaves the object readable or gone.
  Task<Status> discard(ObjectId id);
  Task<Status> setMtime(ObjectId id, Time mtime);
  // Whether a request has found that the record and the file disagree about the size.
  bool hasSizeConflict(ObjectId id) const {
    return cache_.hasFault(id, RecordFault::kSizeConflict);
  }
  // Whether the last attempt to load the object has failed because of setMustHaveRecord().
  bool lacksRecord(ObjectId id) const { return cache_.hasFault(id, RecordFault::kMissing); }
  // Ends a size conflict in favour of the size that fits the stored checksums. The sizes of other
  // replicas decide if both fit. The file does not change. EIO: neither fits.
  Task<Status> resolveSizeConflict(ObjectId id, std::span<const uint64_t> otherSizesBytes);
  bool hasRecord(ObjectId id) { return io_.reader().find(id).ok(); }
  // Requests for such an object fail with EIO; see ObjectRecord::unverified.
  bool isUnverified(ObjectId id) { return io_.reader().isUnverified(id); }
  // Makes it dirty instead, so that all its blocks are unproven. Other objects stay as they are.
  Task<Status> acceptUnverified(ObjectId id);
  // False if an error other than ENOENT keeps the file from being opened. Other calls return EIO
  // for that, although the object may be intact.
  Task<bool> canOpen(ObjectId id);
  // EIO if the object cannot be loaded, or some of its stored checksums cannot be decoded.
  Task<Status> checkRecord(ObjectId id);
  // Removes the record and keeps the file, whose size and checksums then count. The caller must
  // verify the data, after evictPages(): the page cache may have writes that the disk has lost.
  Task<Status> dropRecord(ObjectId id);
  // Gives a block that checksum, and neither reads nor changes its bytes. It needs a sync.
  Task<Status> setChecksum(ObjectId id, uint64_t block, uint64_t checksum, Admission admission);
  // A sync has failed. The object then takes no changes until it is discarded or loses its record.
  bool hasLostWrites(ObjectId id);
  const std::string& directory() const { return io_.directory(); }  // of the OST
  std::string pathOf(ObjectId id) const { return io_.pathOf(id); }
  // Also true for an object that is unusable.
  bool hasFile(ObjectId id) const;

  ObjectCleaner& cleaner() { return cleaner_; }
  BlockScrubber& scrubber() { return scrubber_; }

  // See ObjectIndex.
  uint64_t verifier() const { return io_.index().verifier(); }
  void noteSingleCopyChanged() { io_.index().noteSingleCopyChanged(); }
  size_t dirtyObjects() const { return dirty_.count(); }
  size_t failedObjects() const { return dirty_.failedCount(); }
  size_t openDescriptors() const { return cache_.openDescriptors(); }

 private:
  using Instant = std::chrono::steady_clock::time_point;
  using Object = ObjectState;
  using Pin = ObjectCache::Pin;

  // The data of one write, or of several adjacent ones. It owns nothing.
  struct Payload {
    FileRange range;
    std::span<const iovec> parts;
    const uint64_t* pieceSums;
  };

  // -- object_store.cc: requests --
  Task<Status> writeHeld(Object& object, Payload payload, Admission admission, Writing writing);
  Task<Status> writeCached(Object& object, Payload payload);
  static bool maySendInPlace(const Object& object, FileRange wanted);
  std::optional<Slice> inPlace(Object& object, FileRange wanted);
  Result<Slice> sumSlice(Object& object, FileRange wanted, FileRange read,
                         std::span<const std::byte> data, bool verify);
  Task<Status> truncateHeld(Object& object, uint64_t sizeBytes, Admission admission);
  Task<Status> punchHeld(Object& object, FileRange range, uint64_t freedEnd, Admission admission);
  Task<> dropPreallocation(Object& object, uint64_t holeEndBytes);

  // -- object_store_lost.cc: objects of a former disk --
  bool isLost(const Object& object);
  Task<Status> createEmptyFile(ObjectId id);

  // -- object_store_clone.cc --
  Task<Status> cloneData(Object& target, const CloneStep& step, const MayCopy& mayCopy);
  Task<Status> copyData(Object& target, int source, FileRange range, const MayCopy& mayCopy);

  // -- object_store_stream.cc --
  bool isStreamedAppend(const Object& object, FileRange range) const;
  Task<Status> appendInGroup(Object& object, Payload payload, BlockRange blocks,
                             Admission admission);
  Task<> writeGroupHeld(Object& object, AppendGroup& group);
  bool isStreaming(const Object& object) const;
  bool writesDirectly(const Object& object, const Payload& payload) const;
  Task<Status> writeDirectly(Object& object, Payload payload);

  // -- object_store_replica.cc --
  Result<uint64_t> storedChecksumsEnd(const Object& object);
  Task<Result<bool>> matchesLastChecksum(Object& object, uint64_t sizeBytes);
  Task<Result<bool>> isFileSizeRight(Object& object, const std::optional<BlockSet>& marked,
                                     uint64_t storedEnd, bool isRecordConfirmed);
  Task<Status> emptyIfConflicting(ObjectId id, Admission admission);
  uint64_t nextUsedBlock(const Object& object, uint64_t block);

  // -- object_store_sums.cc --
  Task<Result<uint64_t>> paddedChecksum(ObjectId id, uint64_t block);
  Task<Status> confirmZeros(ObjectId id, uint64_t firstBlock, std::span<const uint64_t> values);
  Status confirmHole(const Object& object, uint64_t beginBytes, uint64_t endBytes);

  static constexpr uint64_t kInPlaceBytesLeast = 256 * kKiB;

  Reactor& reactor_;
  const ObjectStoreLimits limits_;

  // Each part uses only those above it.
  StoreIo io_;
  DirectorySyncer directories_{reactor_, io_};
  DirtyObjects dirty_{io_, limits_};
  ObjectChecksums checksums_{reactor_, io_};
  ObjectCache cache_{reactor_, io_, dirty_, checksums_, limits_};
  ObjectSyncer syncer_{reactor_, io_, directories_, dirty_, checksums_, cache_};
  ObjectCleaner cleaner_{reactor_, io_, dirty_, cache_, syncer_, limits_};
  BlockScrubber scrubber_{io_, checksums_, cache_, syncer_};

  const bool speculative_;  // see preallocatesSpeculatively()

  uint32_t cloning_ = 0;  // slots taken

  struct DirectWrites {
    uint64_t bytes = 0;  // since the disk's rate was last judged
    double seconds = 0;  // that they took
    Instant pausedUntil = {};
  } direct_;
};

}  // namespace trainfs::oss
