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
#include <bitset>
#include <chrono>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <unordered_map>

#include "oss/loop/cached_range.h"
#include "oss/loop/disk_queue.h"
#include "oss/loop/reactor.h"
#include "oss/store/block_sums.h"
#include "oss/store/lease.h"
#include "oss/store/object_index.h"
#include "oss/store/range_lock.h"
#include "trainfs/protocol/loan.h"
#include "trainfs/result.h"

namespace trainfs::oss {

struct CloneStep;

struct ObjectStoreLimits {
  size_t descriptors = 16384;            // open object files
  size_t objects = 32768;                // states in memory; more only while they are in use
  size_t chunks = 16384;                 // of sums, 4 KiB each, likewise
  size_t dirtyObjects = 12288;           // then writes wait for the cleaner; below `descriptors`
  size_t failedObjects = 1024;           // whose flush failed; with more the OST gives up
  std::chrono::milliseconds idle{5000};  // unchanged for so long: cleaned in the background
  // `tfs bench` times the flush of a little less than this (tools/tfs/bench/server_probes.cc).
  uint64_t streamedBytes = 8 * kMiB;     // into one object: then it is flushed behind the writer
  // Streams into replicas bypass the page cache while the disk takes them this fast; 0: never.
  uint64_t directBytesPerSecond = 200 * kMiB;
  uint64_t cachedBytes = 16 * kMiB;  // at the start of each object, even so
};

class ObjectStore {
 public:
  // `name` is the OST's, for the log. What is passed by reference outlives the store. The store
  // may go only when nothing runs in it.
  ObjectStore(Reactor& reactor, ObjectIndex& index, std::string directory, std::string name,
              const ObjectStoreLimits& limits = {});
  ~ObjectStore();
  ObjectStore(const ObjectStore&) = delete;

  // Before the first request.
  void setDisk(std::unique_ptr<DiskQueue> disk) { disk_ = std::move(disk); }
  DiskQueue& disk() { return *disk_; }
  // Asked about a file without a record. True: the object was synced and has not changed since, so
  // no crash explains that, and requests fail with EIO.
  std::function<bool(const ObjectId&)> mustHaveRecord;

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
    kStreamed,  // large writes may bypass the page cache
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
  };
  // Each tells whether the object exists; none makes one.
  using Existed = Result<bool>;
  Task<Existed> punch(ObjectId id, FileRange range, Admission admission);
  Task<Existed> truncate(ObjectId id, uint64_t sizeBytes, Admission admission);
  enum class Urgency : uint8_t {
    kNow,
    kBackground,  // a small object may wait for others that are being flushed, to share a commit
  };
  Task<Existed> sync(ObjectId id, Urgency urgency = Urgency::kNow);
  Task<Result<Figures>> stat(ObjectId id);
  Task<Eviction> evictPages(ObjectId id);  // from the page cache
  struct Place {
    bool exists = false;
    std::optional<uint64_t> offsetBytes;  // none: nothing of that kind from there on
  };
  // The first data or hole from `offsetBytes` on. The object's end is a hole.
  Task<Result<Place>> seek(ObjectId id, uint64_t offsetBytes, Sought sought);
  // Whether a write of the range would take space: some of it is a hole, is beyond the end, or
  // is shared with a clone.
  Task<bool> wouldAllocate(ObjectId id, FileRange range);
  // For BulkOp::kChecksums: one value for each block, which depends only on what a read of the
  // whole block returns. Empty: there is no such object. `blocks` is not empty.
  Task<Result<std::vector<uint64_t>>> contentChecksums(ObjectId id, BlockRange blocks);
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
  // EIO if a change of this range would fail because it keeps part of a corrupt block.
  Task<Status> checkEdges(ObjectId id, FileRange range);
  // Makes the object if need be.
  Task<Status> resize(ObjectId id, uint64_t sizeBytes, Admission admission);
  // As destroy(), for a caller that does not repeat it: a crash leaves the object readable or gone.
  Task<Status> discard(ObjectId id);
  Task<Status> setMtime(ObjectId id, Time mtime);
  // Whether a request has found that the record and the file disagree about the size.
  bool hasSizeConflict(ObjectId id) const { return hasFault(id, RecordFault::kSizeConflict); }
  // Whether the last attempt to load the object has failed because of mustHaveRecord.
  bool lacksRecord(ObjectId id) const { return hasFault(id, RecordFault::kMissing); }
  // Ends a size conflict in favour of the size that fits the stored checksums. The sizes of other
  // replicas decide if both fit. The file does not change. EIO: neither fits.
  Task<Status> resolveSizeConflict(ObjectId id, std::span<const uint64_t> otherSizesBytes);
  bool hasRecord(ObjectId id) { return reader_.find(id).ok(); }
  // Requests for such an object fail with EIO; see ObjectRecord::unverified.
  bool isUnverified(ObjectId id) { return reader_.isUnverified(id); }
  // Makes it dirty instead, so that all its blocks are unproven. Other objects stay as they are.
  Task<Status> acceptUnverified(ObjectId id);
  std::string pathOf(ObjectId id) const;
  // Also true for an object that is unusable.
  bool hasFile(ObjectId id) const;
  // Durably rewrites a corrupt block, and its checksum if a few bits of that have flipped.
  // False: `data` does not match the block's checksum.
  Task<Result<bool>> restoreBlock(ObjectId id, uint64_t block, std::span<const std::byte> data);

  // For the scrubber: compares the blocks on the disk, not those in the page cache, with their
  // checksums. `blocks` is not empty. `room` holds them, and is aligned to 4 KiB.
  Task<Status> verifyOnDisk(ObjectId id, BlockRange blocks, std::span<std::byte> room);

  // Cleans what an earlier server left dirty, unless it is known here and so the business of
  // tick().
  Task<Status> cleanLeftover(ObjectId id);
  // To be called about once a second: cleans what was left alone for a while.
  void tick();
  // Cleans all that is dirty now. False: some could not be (logged).
  Task<bool> cleanAll();

  // See ObjectIndex.
  uint64_t verifier() const { return index_.verifier(); }
  void noteSingleCopyChanged() { index_.noteSingleCopyChanged(); }
  size_t dirtyObjects() const { return dirtyCount_; }
  size_t failedObjects() const { return failedCount_; }
  size_t openDescriptors() const { return openFiles_.size(); }

 private:
  using Instant = std::chrono::steady_clock::time_point;

  enum class RecordFault : uint8_t {
    kMissing,
    kSizeConflict,
    kWrongFileSize,  // a conflict that the record has won; blocks that the file lacks are corrupt
  };

  // The outcome of something that several wait for.
  struct Round {
    explicit Round(Reactor& reactor) : done(reactor) {}
    Event done;
    Status status = Done{};
  };

  struct Object {
    Object(Reactor& reactor, ObjectId id)
        : id(id), locks(reactor), loading(reactor, 1), flushing(reactor, 1) {}
    const ObjectId id;
    enum class Presence : uint8_t { kUnknown, kMissing, kHere } presence = Presence::kUnknown;
    bool dirty = false;          // the sums at rest are durably in doubt
    bool failed = false;         // dirty, and its disk may have lost writes: neither changed nor
                                 // synced any more
    bool hasRecord = false;      // in the index
    bool recovered = false;      // dirty since an earlier server
    BlockSet marked;             // in the index, as changed
    uint32_t marks = 0;          // commits that have added to it
    uint64_t atRestBlocks = 0;   // there, with sums
    bool changedHere = false;    // since its last flush, by this process
    bool entryUnsynced = false;  // the file's name may not survive a power cut yet
    bool cleaning = false;       // by the background cleaner
    bool pipelined = false;      // a write has arrived while another was in flight
    uint32_t writes = 0;         // in flight
    int fd = -1;
    uint64_t sizeBytes = 0;
    // The size of the file, if it contradicts the record. Either may be wrong, so neither changes
    // until the conflict ends. Only verified reads within both succeed.
    std::optional<uint64_t> conflictingBytes;
    uint64_t version = 0;
    BlockSums sums;
    RangeLocks locks;
    Permits loading;   // who loads, opens, marks or truncates it
    Permits flushing;  // or closing for good: the kernel tells only one of what it could not write
    bool flushingBehind = false;
    uint64_t streamedBytes = 0;  // since the last flush began
    std::shared_ptr<Round> nextSync;
    uint32_t pins = 0;
    size_t chunksCounted = 0;
    Instant changed;
    uint32_t cleaningFailures = 0;        // in a row
    Instant retryAt;                      // then
    std::list<Object*>* queue = nullptr;  // dirty_ or stuck_, when it is in one
    std::list<Object*>::iterator inStates, inOpenFiles, inQueue;  // the last two when fd/queue
    bool missing() const { return presence != Presence::kHere; }
  };

  // Keeps an object's state and descriptor.
  class Pin {
   public:
    Pin(ObjectStore& store, Object& object) : store_(store), object_(object) { ++object_.pins; }
    Pin(const Pin&) = delete;
    ~Pin() { store_.unpin(object_); }
    Object* operator->() const { return &object_; }
    Object& operator*() const { return object_; }

   private:
    ObjectStore& store_;
    Object& object_;
  };

  // -- object_store_state.cc: what is in memory and open --
  Object& stateOf(ObjectId id);
  void unpin(Object& object);
  void evict();
  void forget(Object& object);
  void setFile(Object& object, int fd);
  void closeFile(Object& object);
  enum class OnSizeConflict : uint8_t { kFail, kLoad };
  Task<Status> ensureLoaded(Object& object, OnSizeConflict onConflict = OnSizeConflict::kFail);
  Status checkSize(const Object& object) const;
  Task<Status> load(Object& object);
  Status loadRecord(Object& object, uint64_t fileBytes);
  Result<BlockSet> markedBlocks(ObjectId id, const ObjectRecord& record);
  void doubtMarked(Object& object, BlockSet marked);
  void foundDirty(Object& object, uint64_t sizeBytes);
  Task<Status> create(Object& object);
  Task<> createIfNew(Object& object, Admission admission);
  void created(Object& object, int fd);
  Status ensureChunks(Object& object, uint64_t firstBlock, uint64_t endBlock);
  Result<std::vector<uint64_t>> storedSums(const Object& object, uint64_t chunk);
  std::string directoryPath(uint16_t directory) const;
  static uint16_t directoryOf(ObjectId id);
  Task<int> makeDirectories(uint16_t directory);

  // -- object_store.cc: requests --
  Task<Status> writeHeld(Object& object, FileRange range, std::span<const std::byte> data,
                         const uint64_t* pieceSums, Admission admission, Writing writing);
  Task<Status> waitForRoom();
  static bool maySendInPlace(const Object& object, FileRange wanted);
  std::optional<Slice> inPlace(Object& object, FileRange wanted);
  Result<Slice> sumSlice(Object& object, FileRange wanted, FileRange read,
                         std::span<const std::byte> data, bool verify);
  Task<Result<size_t>> readFully(int fd, uint64_t offsetBytes, std::span<std::byte> room);
  Task<Status> writeFully(int fd, uint64_t offsetBytes, std::span<const std::byte> data);
  Task<Status> truncateHeld(Object& object, uint64_t sizeBytes, Admission admission);
  Task<Status> punchHeld(Object& object, FileRange range, uint64_t freedEnd, Admission admission);
  Task<> dropPreallocation(Object& object, uint64_t holeEndBytes);

  // -- object_store_sync.cc: what is durable --
  // Before the first change to a clean state, or to other blocks of it; also forgets the sums at
  // rest of the chunks [dropFirst, dropEnd), which are among those.
  Task<Status> beginChange(Object& object, Admission admission, BlockRange changed,
                           uint64_t dropFirst = 0, uint64_t dropEnd = 0);
  static BlockRange changedAtRest(const Object& object, BlockRange changed);
  static BlockSet toMark(const Object& object, BlockRange changed);
  static void doubtDropped(Object& object, uint64_t dropFirst, uint64_t dropEnd);
  Status mayChange(const Object& object, Admission admission);
  void setDirty(Object& object);
  void noteChanged(Object& object);
  void setClean(Object& object);
  void setFailed(Object& object);
  void putInto(std::list<Object*>* queue, Object& object);
  Task<Status> syncRound(Object& object, Urgency urgency);
  Task<Status> makeClean(Object& object, Urgency urgency = Urgency::kNow);
  Task<Status> flush(Object& object);
  Task<Status> flushInGroup(Object& object);
  Task<Status> flushEntry(Object& object);
  Task<Status> flushData(Object& object);
  void noteStreamed(Object& object, uint64_t bytes);
  Task<> flushBehind(Object& object);
  void endCleaning();
  Task<Status> commit(IndexChange change);
  Task<Status> syncDirectory(uint16_t directory);
  Task<Status> syncDirectoryNow(uint16_t directory);
  Task<Status> syncPath(std::string path);
  void startCleaning();
  void retryStuck();
  Task<> cleanInBackground(Object& object);
  Task<> cleanOne(ObjectId id, Permits& permits);
  Task<Status> destroyHeld(Object& object);

  // -- object_store_lost.cc: objects of a former disk --
  bool isLost(const Object& object);
  Task<Status> createEmptyFile(ObjectId id);

  // -- clone/object_store_clone.cc --
  Task<Status> cloneData(Object& target, const CloneStep& step, const MayCopy& mayCopy);
  Task<Status> copyData(Object& target, int source, FileRange range, const MayCopy& mayCopy);

  // -- stream/object_store_stream.cc --
  bool writesDirectly(const Object& object, uint64_t offsetBytes,
                      std::span<const std::byte> data) const;
  Task<Status> writeDirectly(Object& object, uint64_t offsetBytes, std::span<const std::byte> data);

  // -- object_store_replica.cc --
  Task<int> applyMtime(Object& object, timespec mtime);
  Task<Status> correctChecksum(Object& object, uint64_t block, uint64_t checksum);
  bool hasFault(ObjectId id, RecordFault fault) const;
  Result<uint64_t> storedChecksumsEnd(const Object& object);
  Task<Result<bool>> matchesLastChecksum(Object& object, uint64_t sizeBytes);
  Task<Result<bool>> isFileSizeRight(Object& object, const std::optional<BlockSet>& marked,
                                     uint64_t storedEnd, bool isRecordConfirmed);
  Task<Status> emptyIfConflicting(ObjectId id, Admission admission);
  uint64_t nextUsedBlock(const Object& object, uint64_t block);

  // -- object_store_sums.cc: sums made from files, and checked with them --
  Status findDoubtful(Object& object);
  Unproven knownUnproven(const Object& object);
  template <typename Use>
  Task<Status> readPiece(Object& object, uint64_t offsetBytes, size_t bytes, Use use);
  Task<Status> sumPiece(Object& object, uint64_t block);
  Task<Result<uint64_t>> paddedChecksum(ObjectId id, uint64_t block);
  Task<Status> sumAhead(Object& object);
  Task<Status> sumUnknown(Object& object);
  Status compare(const Object& object, uint64_t block, uint64_t found, uint64_t known) const;
  Task<Status> verifyBlock(Object& object, uint64_t block);
  // Before [offset, end) changes, growth included: of the blocks at both edges.
  Task<Status> verifyEdges(Object& object, uint64_t offsetBytes, uint64_t endBytes);

  struct DirectorySync {
    explicit DirectorySync(Reactor& reactor) : turn(reactor, 1) {}
    Permits turn;
    std::shared_ptr<Round> next;
  };
  static constexpr uint32_t kCleaningMax = 16;
  // Objects up to this size cost less to flush than to commit, so more are cleaned together.
  static constexpr uint64_t kSmallObjectBytes = kMiB;
  static constexpr uint32_t kCleaningSmallMax = 128;
  static constexpr std::chrono::milliseconds kSharedCommitWait{50};
  // An object that cannot be made clean is tried again after a second, then two, up to 64.
  static constexpr uint32_t kRetryDoublingsMax = 6;
  static constexpr uint32_t kScratchMax = 4;
  static constexpr uint64_t kInPlaceBytesLeast = 256 * kKiB;
  static constexpr size_t kPieceBlocks = 16;     // summed with one read
  static constexpr size_t kChunksKeptMax = 256;  // of one object: beyond, it is cleaned early

  Reactor& reactor_;
  std::unique_ptr<DiskQueue> disk_ = std::make_unique<DiskQueue>(reactor_);
  ObjectIndex& index_;
  ObjectIndex::Reader reader_;
  const std::string directory_, name_;
  const ObjectStoreLimits limits_;
  const bool speculative_;  // see preallocatesSpeculatively()

  std::unordered_map<ObjectId, std::unique_ptr<Object>> objects_;
  std::list<Object*> states_;     // least recently used first
  std::list<Object*> openFiles_;  // likewise
  size_t chunksHeld_ = 0;
  // Those that are not in the index yet. Only dirty objects have any, which `dirtyObjects` limits.
  std::unordered_map<ObjectId, BlockSet> unproven_;
  // One entry for each corrupt object. It outlives the object's state.
  std::unordered_map<ObjectId, RecordFault> recordFaults_;

  std::list<Object*> dirty_;  // least recently changed first; not those being cleaned
  std::list<Object*> stuck_;  // dirty, too, but could not be made clean
  size_t dirtyCount_ = 0;     // with those being cleaned, without those that failed
  size_t failedCount_ = 0;
  uint32_t cleaning_ = 0;
  uint32_t flushingSmall_ = 0;     // objects, in the background
  bool urgent_ = false;            // clean without waiting for idleness
  Status cleaningError_ = Done{};  // the last one
  // As of the last tick, so that objects become idle in groups that share flushes and commits.
  Instant idleUpTo_ = Instant::min();
  Event cleaned_;                  // pulses when an object was, or could not be

  // A piece each, for re-reading what is to be summed. Who has it waits for the disk only: see
  // BufferPool.
  Permits scratchPermits_;
  std::vector<std::unique_ptr<std::byte[]>> scratch_;

  uint32_t cloning_ = 0;  // slots taken

  struct DirectWrites {
    uint64_t bytes = 0;  // since the disk's rate was last judged
    double seconds = 0;  // that they took
    Instant pausedUntil = {};
  } direct_;

  std::map<uint16_t, DirectorySync> directorySyncs_;
  std::bitset<65536> durableDirectories_;
};

}  // namespace trainfs::oss
