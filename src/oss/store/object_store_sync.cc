// How objects become dirty, clean and gone, durably.
//
// Dirty: before blocks of a clean object are changed its record says which, synchronously; an
// object without a record is dirty anyway. Clean: the data is flushed, the directory entry too,
// unknown sums are made from what the file holds, and only then a record says so. A sync goes along
// with reads but excludes changes, so what it calls clean is what it flushed.
//
// Failed: the kernel says once that it could not write pages, and forgets them. After that no flush
// of the object proves anything, so neither changes nor syncs are answered well while this process
// runs, and the next one has another verifier.
#include <fcntl.h>
#include <unistd.h>

#include <cstring>

#include "oss/store/object_store.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/bulk.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {

using Mode = RangeLocks::Mode;

Task<Status> ObjectStore::commit(IndexChange change) {
  int error = co_await ForeignCall<int>(reactor_, [this, &change](ForeignCall<int>::Done done) {
    index_.change(std::move(change), std::move(done));
  });
  if (error != 0) co_return Errno(error);
  co_return Done{};
}

// Of these blocks, those that the index has sums of.
BlockRange ObjectStore::changedAtRest(const Object& object, BlockRange changed) {
  if (!object.hasRecord) return {0, 0};
  return {changed.first, std::min(changed.end, object.atRestBlocks)};
}

// A crash takes the sums of all marked blocks, so the first marks are exact. Each costs a commit,
// so later ones cover ever more: ahead of a sequential writer, and around scattered writes.
BlockSet ObjectStore::toMark(const Object& object, BlockRange changed) {
  constexpr uint32_t kExactSequentialMarks = 4, kExactMarks = 16, kDoublingsMax = 48;
  if (object.sums.allInDoubt() && !object.recovered) return BlockSet(BlockRange{});
  changed = changedAtRest(object, changed);
  BlockSet marked = object.marked;
  if (marked.contains(changed)) return marked;
  auto aheadOf = [&](uint64_t block) -> uint64_t {
    auto [first, end] = marked.rangeAt(block);
    return std::min<uint64_t>(object.marks, end - first) < kExactSequentialMarks ? 0
                                                                                 : 2 * (end - first);
  };
  uint64_t around = 0;
  if (object.marks >= kExactMarks)
    around = uint64_t{1} << std::min(object.marks - kExactMarks, kDoublingsMax);
  uint64_t before = std::max(around, aheadOf(changed.end));
  uint64_t after = std::max(around, changed.first == 0 ? 0 : aheadOf(changed.first - 1));
  marked.add({changed.first - std::min(changed.first, before),
              std::min(changed.end + after, object.atRestBlocks)});
  return marked;
}

// The index has lost sums of bytes that stay as they are.
void ObjectStore::doubtDropped(Object& object, uint64_t dropFirst, uint64_t dropEnd) {
  object.sums.doubt(
      {dropFirst * kChunkBlocks, std::min(dropEnd, chunksOf(object.sizeBytes)) * kChunkBlocks});
}

Task<Status> ObjectStore::beginChange(Object& object, Admission admission, BlockRange changed,
                                      uint64_t dropFirst, uint64_t dropEnd) {
  auto needed = [&] {
    bool drops = dropEnd > dropFirst && object.hasRecord && !object.sums.allInDoubt();
    return !object.dirty || drops || !object.marked.contains(changedAtRest(object, changed));
  };
  if (auto status = mayChange(object, admission); !status) co_return status;
  if (!needed()) {
    object.changedHere = true;
    co_return Done{};
  }
  co_await object.loading.acquire();
  Status status = Done{};
  if (needed()) {
    BlockSet marked = toMark(object, changed);
    IndexChange change{.kind = IndexChange::Kind::kMarkDirty,
                       .object = object.id,
                       .record = {.changed = storedRange(marked.hull())},
                       .dropFirst = dropFirst,
                       .dropEnd = dropEnd};
    change.chunks.emplace(kDirtyListChunk, encodeDirtyList(object.version, marked));
    if (dropEnd > kUnprovenListChunk)
      change.chunks.emplace(kUnprovenListChunk,
                            encodeUnprovenList(object.version, knownUnproven(object)));
    status = co_await commit(std::move(change));
    if (status && marked != object.marked) ++object.marks;
    if (status) object.marked = std::move(marked);
    if (status && !object.dirty) setDirty(object);
    if (object.dirty) noteChanged(object);
  }
  object.loading.release();
  if (!status) co_return status;
  status = mayChange(object, admission);
  if (!status) doubtDropped(object, dropFirst, dropEnd);
  // Not before: an object that stays clean would keep its descriptor for ever.
  if (status) object.changedHere = true;
  co_return status;
}

// Asked right before a change: a request may have waited long for its turn.
Status ObjectStore::mayChange(const Object& object, Admission admission) {
  if (object.failed || index_.givenUp()) {
    spdlog::error("{}: object {}: modification refused because {} lost writes", name_,
                  objectIdHex(object.id), object.failed ? "it" : "this OST");
    return Errno(EIO);
  }
  if (!admission.holds()) return Errno(EAGAIN);
  return Done{};
}

void ObjectStore::setDirty(Object& object) {
  object.dirty = true;
  ++dirtyCount_;
}

// Null: into none.
void ObjectStore::putInto(std::list<Object*>* queue, Object& object) {
  if (object.queue) object.queue->erase(object.inQueue);
  object.queue = queue;
  if (queue) object.inQueue = queue->insert(queue->end(), &object);
}

void ObjectStore::noteChanged(Object& object) {
  object.changed = std::chrono::steady_clock::now();
  if (object.cleaning || object.failed || object.queue == &stuck_) return;
  putInto(&dirty_, object);
}

void ObjectStore::setClean(Object& object) {
  object.cleaningFailures = 0;
  object.changedHere = object.recovered = false;
  object.marked = {};
  object.marks = 0;
  if (!object.dirty) return;
  putInto(nullptr, object);
  --(object.failed ? failedCount_ : dirtyCount_);
  object.dirty = object.failed = false;
}

void ObjectStore::setFailed(Object& object) {
  object.failed = true;
  --dirtyCount_;
  ++failedCount_;
  putInto(nullptr, object);
  index_.disownUnsynced();
  spdlog::critical(
      "{}: object {}: writes may have been lost; modifications and syncs of this object are "
      "refused until the server restarts",
      name_, objectIdHex(object.id));
  if (failedCount_ <= limits_.failedObjects || index_.givenUp()) return;
  spdlog::critical(
      "{}: more than {} objects lost writes; all modifications are refused until the server "
      "restarts",
      name_, limits_.failedObjects);
  index_.giveUp();
}

Task<ObjectStore::Existed> ObjectStore::sync(ObjectId id, Urgency urgency) {
  Pin object(*this, stateOf(id));
  if (auto status = co_await ensureLoaded(*object); !status) co_return status.error();
  if (object->missing()) co_return false;
  if (auto status = co_await syncRound(*object, urgency); !status) co_return status.error();
  co_return true;
}

// All that ask before a round has begun share it.
Task<Status> ObjectStore::syncRound(Object& object, Urgency urgency) {
  if (auto round = object.nextSync) {
    co_await round->done;
    co_return round->status;
  }
  auto round = std::make_shared<Round>(reactor_);
  object.nextSync = round;
  if (object.dirty && !object.failed) (void)co_await sumAhead(object);
  auto hold = co_await object.locks.take(Mode::kSync, {});
  object.nextSync = nullptr;
  round->status = co_await makeClean(object, urgency);
  round->done.set();
  co_return round->status;
}

Task<Status> ObjectStore::flushData(Object& object) {
  co_await object.flushing.acquire();
  object.streamedBytes = 0;
  int result = object.failed ? -EIO : object.dirty ? -EINTR : 0;
  while (result == -EINTR) {
    result = co_await disk_->operate(
        [&](io_uring_sqe* sqe) { io_uring_prep_fsync(sqe, object.fd, IORING_FSYNC_DATASYNC); });
  }
  if (result < 0 && object.dirty && !object.failed) {
    spdlog::error("{}: object {}: fdatasync: {}", name_, objectIdHex(object.id), strerror(-result));
    setFailed(object);
  }
  object.flushing.release();
  co_return result < 0 ? Status(Errno(-result)) : Status(Done{});
}

void ObjectStore::noteStreamed(Object& object, uint64_t bytes) {
  object.streamedBytes += bytes;
  if (object.streamedBytes >= limits_.streamedBytes && !object.flushingBehind &&
      cleaning_ < kCleaningMax / 2)
    spawn(flushBehind(object));
}

// Beside further writes, so that the disk is busy before the writer syncs. The object stays dirty.
Task<> ObjectStore::flushBehind(Object& object) {
  ++cleaning_;
  {
    Pin pin(*this, object);
    object.flushingBehind = true;
    (void)co_await flushData(object);  // a failure stays with the object
    object.flushingBehind = false;
  }
  endCleaning();
}

// Everything that was written is on stable storage, the name too.
Task<Status> ObjectStore::flush(Object& object) {
  if (auto status = co_await flushData(object); !status) co_return status;
  co_return co_await flushEntry(object);
}

// As flush(), for one of many small objects. Once the data of all is written back, the blocks of
// metadata that they share are final, and only the first flush has to write each.
Task<Status> ObjectStore::flushInGroup(Object& object) {
  co_await object.flushing.acquire();
  const int error = co_await disk_->writeBack(object.fd);
  if (error != 0 && !object.failed) {
    spdlog::error("{}: object {}: write-back: {}", name_, objectIdHex(object.id), strerror(error));
    setFailed(object);
  }
  object.flushing.release();
  if (error != 0) co_return Errno(error);
  if (auto status = co_await flushEntry(object); !status) co_return status;
  co_return co_await flushData(object);
}

Task<Status> ObjectStore::flushEntry(Object& object) {
  if (!object.entryUnsynced) co_return Done{};
  auto status = co_await syncDirectory(directoryOf(object.id));
  if (status) object.entryUnsynced = false;
  co_return status;
}

Task<Status> ObjectStore::makeClean(Object& object, Urgency urgency) {
  if (!object.dirty || object.missing()) co_return Done{};
  if (object.failed || index_.givenUp()) {
    spdlog::error("{}: object {}: sync refused because {} lost writes", name_,
                  objectIdHex(object.id), object.failed ? "it" : "this OST");
    co_return Errno(EIO);
  }
  const bool shares = urgency == Urgency::kBackground && object.sizeBytes <= kSmallObjectBytes;
  if (shares) ++flushingSmall_;
  auto flushing = shares ? flushInGroup(object) : flush(object);
  const Status flushed = co_await flushing;
  if (shares) --flushingSmall_;
  if (!flushed) co_return flushed;
  if (auto status = co_await sumUnknown(object); !status) co_return status;

  IndexChange change{.kind = IndexChange::Kind::kClean,
                     .object = object.id,
                     .record = {false, object.version + 1, object.sizeBytes}};
  // The last object of a group does not wait, and so starts the commit for all.
  if (shares && flushingSmall_ > 0) change.mayWait = kSharedCommitWait;
  if (object.sums.inDoubt()) {
    change.dropFirst = chunksOf(object.sizeBytes);
    change.dropEnd = ~uint64_t{0};
  }
  if (object.hasRecord) change.chunks.emplace(kDirtyListChunk, std::vector<uint64_t>());
  // In the same commit, because the new checksums hide which blocks have changed.
  if (auto list = encodeUnprovenList(object.version + 1, knownUnproven(object)); !list.empty())
    change.chunks.emplace(kUnprovenListChunk, std::move(list));
  for (auto& [number, chunk] : object.sums.chunks())
    if (chunk.changed) change.chunks.emplace(number, BlockSums::stored(chunk));
  if (auto status = co_await commit(std::move(change)); !status) co_return status;
  ++object.version;
  unproven_.erase(object.id);
  object.hasRecord = true;
  object.atRestBlocks = blocksOf(object.sizeBytes);
  object.sums.markStored();
  object.sums.trustAll();
  if (object.sums.chunks().size() > kChunksKeptMax) object.sums.clear();  // they are in the index
  setClean(object);
  co_return Done{};
}

Task<Status> ObjectStore::syncDirectory(uint16_t directory) {
  auto& state = directorySyncs_.try_emplace(directory, reactor_).first->second;
  if (auto round = state.next) {
    co_await round->done;
    co_return round->status;
  }
  auto round = std::make_shared<Round>(reactor_);
  state.next = round;
  co_await state.turn.acquire();
  state.next = nullptr;
  round->status = co_await syncDirectoryNow(directory);
  state.turn.release();
  round->done.set();
  co_return round->status;
}

Task<Status> ObjectStore::syncDirectoryNow(uint16_t directory) {
  std::string leaf = directoryPath(directory);
  if (auto status = co_await syncPath(leaf); !status) co_return status;
  if (durableDirectories_[directory]) co_return Done{};
  // It, or the one above, may have been made lately, by us or by another worker.
  std::string middle = leaf.substr(0, leaf.rfind('/')), top = directory_ + "/objects";
  for (auto& path : {middle, top, directory_})
    if (auto status = co_await syncPath(path); !status) co_return status;
  durableDirectories_[directory] = true;
  co_return Done{};
}

Task<Status> ObjectStore::syncPath(std::string path) {
  int fd = open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC);
  int result = -errno;
  if (fd >= 0) {
    do {
      result =
          co_await disk_->operate([&](io_uring_sqe* sqe) { io_uring_prep_fsync(sqe, fd, 0); });
    } while (result == -EINTR);
    close(fd);
  }
  if (result >= 0) co_return Done{};
  // Whose names were lost cannot be told, nor asked again.
  if (fd >= 0) index_.giveUp(), index_.disownUnsynced();
  spdlog::critical("{}: fsync of {}: {}{}", name_, path, strerror(-result),
                   fd >= 0 ? "; all modifications are refused until the server restarts" : "");
  co_return Errno(-result);
}

void ObjectStore::tick() {
  idleUpTo_ = std::chrono::steady_clock::now() - limits_.idle;
  retryStuck();
  startCleaning();
}

void ObjectStore::retryStuck() {
  auto now = std::chrono::steady_clock::now();
  for (auto at = stuck_.begin(); at != stuck_.end();) {
    Object& object = **at++;
    if (object.retryAt <= now) putInto(&dirty_, object);
  }
}

void ObjectStore::startCleaning() {
  if (index_.givenUp()) return;  // nothing can be made clean any more
  if (dirtyCount_ < limits_.dirtyObjects / 2) urgent_ = false;
  // Each may open its directory.
  const size_t smallMax =
      std::clamp<size_t>(limits_.descriptors / 8, kCleaningMax, kCleaningSmallMax);
  while (!dirty_.empty()) {
    Object& object = *dirty_.front();
    if (cleaning_ >= (object.sizeBytes <= kSmallObjectBytes ? smallMax : kCleaningMax)) break;
    bool due = urgent_ || object.changed <= idleUpTo_;
    if (!due) break;
    spawn(cleanInBackground(object));
  }
}

Task<> ObjectStore::cleanInBackground(Object& object) {
  ++cleaning_;
  object.cleaning = true;
  putInto(nullptr, object);
  {
    Pin pin(*this, object);
    Status status = co_await ensureLoaded(object);
    if (status) status = co_await syncRound(object, Urgency::kBackground);
    object.cleaning = false;
    if (!status && object.dirty && !object.failed) {
      cleaningError_ = status;
      auto doublings = std::min(object.cleaningFailures++, kRetryDoublingsMax);
      object.retryAt = std::chrono::steady_clock::now() + std::chrono::seconds(1u << doublings);
      putInto(&stuck_, object);
    } else if (object.dirty) {
      noteChanged(object);  // again, while it was being cleaned
    }
  }
  endCleaning();
}

void ObjectStore::endCleaning() {
  --cleaning_;
  cleaned_.pulse();
  startCleaning();
}

Task<Status> ObjectStore::cleanLeftover(ObjectId id) {
  if (objects_.contains(id)) co_return Done{};
  auto existed = co_await sync(id);
  co_return existed ? Status(Done{}) : Status(existed.error());
}

Task<> ObjectStore::cleanOne(ObjectId id, Permits& permits) {
  (void)co_await sync(id);  // what fails is logged there, and stays dirty
  permits.release();
}

Task<bool> ObjectStore::cleanAll() {
  while (cleaning_ > 0) co_await cleaned_;
  if (index_.givenUp()) co_return false;
  std::vector<ObjectId> ids;
  for (auto* queue : {&dirty_, &stuck_})
    for (auto* object : *queue) ids.push_back(object->id);
  Permits permits(reactor_, kCleaningMax);
  for (auto& id : ids) {
    co_await permits.acquire();
    spawn(cleanOne(id, permits));
  }
  for (uint32_t i = 0; i < kCleaningMax; ++i) co_await permits.acquire();
  co_return dirtyCount_ == 0 && failedCount_ == 0;
}

Task<Status> ObjectStore::destroy(ObjectId id) {
  Pin object(*this, stateOf(id));
  auto hold = co_await object->locks.take(Mode::kChange, {});
  co_await object->loading.acquire();
  co_await object->flushing.acquire();
  Status status = co_await destroyHeld(*object);
  object->flushing.release();
  object->loading.release();
  co_return status;
}

Task<Status> ObjectStore::destroyHeld(Object& object) {
  if (index_.givenUp()) co_return Errno(EIO);  // its name could come back
  std::string path = pathOf(object.id);
  int result = co_await disk_->operate(
      [&](io_uring_sqe* sqe) { io_uring_prep_unlinkat(sqe, AT_FDCWD, path.c_str(), 0); });
  if (result < 0 && result != -ENOENT) {
    spdlog::error("{}: cannot unlink object {}: {}", name_, objectIdHex(object.id),
                  strerror(-result));
    co_return Errno(-result);
  }
  closeFile(object);
  setClean(object);
  object.sums = BlockSums();
  object.conflictingBytes.reset();
  recordFaults_.erase(object.id);
  unproven_.erase(object.id);
  object.presence = Object::Presence::kMissing;
  // Also when it was gone already: a server that was killed may not have come to this. What this
  // one has unlinked is durable, or it has given up.
  uint16_t directory = directoryOf(object.id);
  bool mayComeBack = result == 0 || (!durableDirectories_[directory] &&
                                     access(directoryPath(directory).c_str(), F_OK) == 0);
  if (mayComeBack) {
    if (auto status = co_await syncDirectory(directory); !status) {
      durableDirectories_[directory] = false;  // whoever asks again has it synced then
      co_return status;
    }
  }
  if (reader_.find(object.id).errnoOrZero() == ENOENT) {  // most files of no bytes have none
    object.hasRecord = false;
    co_return Done{};
  }
  auto status = co_await commit({.kind = IndexChange::Kind::kRemove,
                                 .object = object.id,
                                 .dropFirst = 0,
                                 .dropEnd = ~uint64_t{0}});
  if (status) object.hasRecord = false;
  co_return status;
}

}  // namespace trainfs::oss
