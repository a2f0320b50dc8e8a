#include "oss/store/object_syncer.h"

#include <fcntl.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <utility>

#include "trainfs/base/logging.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {

// Of these blocks, those that the index has sums of.
BlockRange ObjectSyncer::changedAtRest(const ObjectState& object, BlockRange changed) {
  if (!object.hasRecord) return {0, 0};
  return {changed.first, std::min(changed.end, object.atRestBlocks)};
}

// A crash takes the sums of all marked blocks, so the first marks are exact. Each costs a commit,
// so later ones cover ever more: ahead of a sequential writer, and around scattered writes.
BlockSet ObjectSyncer::toMark(const ObjectState& object, BlockRange changed) {
  constexpr uint32_t kExactSequentialMarks = 4, kExactMarks = 16, kDoublingsMax = 48;
  if (object.sums.allInDoubt() && !object.recovered) return BlockSet(BlockRange{});
  changed = changedAtRest(object, changed);
  BlockSet marked = object.marked;
  if (marked.contains(changed)) return marked;
  auto aheadOf = [&](uint64_t block) -> uint64_t {
    auto [first, end] = marked.rangeAt(block);
    return std::min<uint64_t>(object.marks, end - first) < kExactSequentialMarks
               ? 0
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
void ObjectSyncer::doubtDropped(ObjectState& object, uint64_t dropFirst, uint64_t dropEnd) {
  object.sums.doubt(
      {dropFirst * kChunkBlocks, std::min(dropEnd, chunksOf(object.sizeBytes)) * kChunkBlocks});
}

Task<Status> ObjectSyncer::beginChange(ObjectState& object, Admission admission, BlockRange changed,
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
                            encodeUnprovenList(object.version, checksums_.knownUnproven(object)));
    status = co_await io_.commit(std::move(change));
    if (status && marked != object.marked) ++object.marks;
    if (status) object.marked = std::move(marked);
    if (status && !object.dirty) dirty_.setDirty(object);
    if (object.dirty) dirty_.noteChanged(object);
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
Status ObjectSyncer::mayChange(const ObjectState& object, Admission admission) {
  if (object.failed || io_.index().givenUp()) {
    spdlog::error("{}: object {}: modification refused because {} lost writes", io_.name(),
                  objectIdHex(object.id), object.failed ? "it" : "this OST");
    return Errno(EIO);
  }
  if (!admission.holds()) return Errno(EAGAIN);
  return Done{};
}

Task<Result<bool>> ObjectSyncer::sync(ObjectId id, Urgency urgency) {
  ObjectCache::Pin object(cache_, id);
  if (auto status = co_await cache_.ensureLoaded(*object); !status) co_return status.error();
  if (object->missing()) co_return false;
  if (auto status = co_await syncRound(*object, urgency); !status) co_return status.error();
  co_return true;
}

// All that ask before a round has begun share it.
Task<Status> ObjectSyncer::syncRound(ObjectState& object, Urgency urgency) {
  if (auto round = object.nextSync) {
    co_await round->done;
    co_return round->status;
  }
  auto round = std::make_shared<SyncRound>(reactor_);
  object.nextSync = round;
  if (object.dirty && !object.failed) (void)co_await checksums_.sumAhead(object);
  auto hold = co_await object.locks.take(RangeLocks::Mode::kSync, {});
  object.nextSync = nullptr;
  round->status = co_await makeClean(object, urgency);
  round->done.set();
  co_return round->status;
}

Task<Status> ObjectSyncer::flushData(ObjectState& object) {
  co_await object.flushing.acquire();
  object.streamedBytes = 0;
  int result = object.failed ? -EIO : object.dirty ? -EINTR : 0;
  while (result == -EINTR) {
    result = co_await io_.disk().operate(
        [&](io_uring_sqe* sqe) { io_uring_prep_fsync(sqe, object.fd, IORING_FSYNC_DATASYNC); });
  }
  if (result < 0 && object.dirty && !object.failed) {
    spdlog::error("{}: object {}: fdatasync: {}", io_.name(), objectIdHex(object.id),
                  strerror(-result));
    dirty_.setFailed(object);
  }
  object.flushing.release();
  co_return result < 0 ? Status(Errno(-result)) : Status(Done{});
}

// Everything that was written is on stable storage, the name too.
Task<Status> ObjectSyncer::flush(ObjectState& object) {
  if (auto status = co_await flushData(object); !status) co_return status;
  co_return co_await flushEntry(object);
}

// As flush(), for one of many small objects. Once the data of all is written back, the blocks of
// metadata that they share are final, and only the first flush has to write each.
Task<Status> ObjectSyncer::flushInGroup(ObjectState& object) {
  co_await object.flushing.acquire();
  const int error = co_await io_.disk().writeBack(object.fd);
  if (error != 0 && !object.failed) {
    spdlog::error("{}: object {}: write-back: {}", io_.name(), objectIdHex(object.id),
                  strerror(error));
    dirty_.setFailed(object);
  }
  object.flushing.release();
  if (error != 0) co_return Errno(error);
  if (auto status = co_await flushEntry(object); !status) co_return status;
  co_return co_await flushData(object);
}

Task<Status> ObjectSyncer::flushEntry(ObjectState& object) {
  if (!object.entryUnsynced) co_return Done{};
  auto status = co_await directories_.syncDirectory(StoreIo::directoryOf(object.id));
  if (status) object.entryUnsynced = false;
  co_return status;
}

// The log only adds keys to the index.
bool ObjectSyncer::fitsLog(const ObjectState& object, const IndexChange& clean) {
  return object.sizeBytes <= kSmallObjectBytes && !object.recovered && clean.dropEnd == 0 &&
         clean.chunks.size() == clean.chunks.count(0) &&
         io_.reader().find(object.id).errnoOrZero() == ENOENT;
}

Task<Status> ObjectSyncer::makeClean(ObjectState& object, Urgency urgency) {
  if (!object.dirty || object.missing()) co_return Done{};
  if (object.failed || io_.index().givenUp()) {
    spdlog::error("{}: object {}: sync refused because {} lost writes", io_.name(),
                  objectIdHex(object.id), object.failed ? "it" : "this OST");
    co_return Errno(EIO);
  }
  const bool shares = urgency == Urgency::kBackground && object.sizeBytes <= kSmallObjectBytes;
  if (shares) ++flushingSmall_;
  auto flushing = shares ? flushInGroup(object) : flush(object);
  const Status flushed = co_await flushing;
  if (shares) --flushingSmall_;
  if (!flushed) co_return flushed;
  if (auto status = co_await checksums_.sumUnknown(object); !status) co_return status;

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
  if (auto list = encodeUnprovenList(object.version + 1, checksums_.knownUnproven(object));
      !list.empty())
    change.chunks.emplace(kUnprovenListChunk, std::move(list));
  for (auto& [number, chunk] : object.sums.chunks())
    if (chunk.changed) change.chunks.emplace(number, BlockSums::stored(chunk));
  change.mayBeLogged = urgency == Urgency::kNowOfReplica && fitsLog(object, change);
  if (auto status = co_await io_.commit(std::move(change)); !status) co_return status;
  ++object.version;
  checksums_.dropUnproven(object.id);
  object.hasRecord = true;
  object.atRestBlocks = blocksOf(object.sizeBytes);
  object.sums.markStored();
  object.sums.trustAll();
  if (object.sums.chunks().size() > kChunksKeptMax) object.sums.clear();  // they are in the index
  dirty_.setClean(object);
  co_return Done{};
}

Task<Status> ObjectSyncer::destroyHeld(ObjectState& object) {
  if (io_.index().givenUp()) co_return Errno(EIO);  // its name could come back
  std::string path = io_.pathOf(object.id);
  int result = co_await io_.disk().operate(
      [&](io_uring_sqe* sqe) { io_uring_prep_unlinkat(sqe, AT_FDCWD, path.c_str(), 0); });
  if (result < 0 && result != -ENOENT) {
    spdlog::error("{}: cannot unlink object {}: {}", io_.name(), objectIdHex(object.id),
                  strerror(-result));
    co_return Errno(-result);
  }
  unloadHeld(object, ObjectState::Presence::kMissing);
  // Also when it was gone already: a server that was killed may not have come to this. What this
  // one has unlinked is durable, or it has given up.
  uint16_t directory = StoreIo::directoryOf(object.id);
  bool mayComeBack = result == 0 || (!directories_.isDurable(directory) &&
                                     access(io_.directoryPath(directory).c_str(), F_OK) == 0);
  if (mayComeBack) {
    if (auto status = co_await directories_.syncDirectory(directory); !status) {
      directories_.setNotDurable(directory);  // whoever asks again has it synced then
      co_return status;
    }
  }
  if (io_.reader().find(object.id).errnoOrZero() == ENOENT) {  // most files of no bytes have none
    object.hasRecord = false;
    co_return Done{};
  }
  auto status = co_await io_.commit({.kind = IndexChange::Kind::kRemove,
                                     .object = object.id,
                                     .dropFirst = 0,
                                     .dropEnd = ~uint64_t{0}});
  if (status) object.hasRecord = false;
  co_return status;
}

void ObjectSyncer::unloadHeld(ObjectState& object, ObjectState::Presence presence) {
  cache_.closeFile(object);
  dirty_.setClean(object);
  object.sums = BlockSums();
  object.conflictingBytes.reset();
  cache_.clearFault(object.id);
  checksums_.dropUnproven(object.id);
  object.presence = presence;
}

}  // namespace trainfs::oss
