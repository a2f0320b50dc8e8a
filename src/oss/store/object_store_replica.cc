// What chains need of the store besides client requests: checksums to compare replicas, and ways to
// make one replica equal to another.
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

#include "base/status_of.h"
#include "oss/store/object_store.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/bulk.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {

namespace {

// For a clean object.
IndexChange unprovenChange(const ObjectState& object, const Unproven& unproven) {
  IndexChange change{.kind = IndexChange::Kind::kClean,
                     .object = object.id,
                     .record = {.version = object.version, .sizeBytes = object.sizeBytes}};
  change.chunks.emplace(kUnprovenListChunk, encodeUnprovenList(object.version, unproven));
  return change;
}

}  // namespace

Task<Status> ObjectStore::acceptUnverified(ObjectId id) {
  if (!isUnverified(id)) co_return Done{};
  const Pin object(cache_, id);
  co_await object->loading.acquire();
  Status status = Done{};
  if (isUnverified(id))
    status = co_await io_.commit({.kind = IndexChange::Kind::kMarkDirty, .object = id});
  object->loading.release();
  co_return status;
}

Task<bool> ObjectStore::canOpen(ObjectId id) {
  const Pin object(cache_, id);
  if (isLost(*object)) co_return true;
  const Status loaded = co_await cache_.ensureLoaded(*object, OnSizeConflict::kLoad);
  co_return loaded.errnoOrZero() != EIO || !object->hasOpenFailed;
}

Task<Status> ObjectStore::checkRecord(ObjectId id) {
  const Pin object(cache_, id);
  if (auto status = co_await cache_.ensureLoaded(*object); !status) co_return status;
  co_return statusOf(storedChecksumsEnd(*object));
}

Task<Status> ObjectStore::dropRecord(ObjectId id) {
  const Pin object(cache_, id);
  const auto hold = co_await object->locks.take(RangeLocks::Mode::kChange, {});
  co_await object->loading.acquire();
  co_await object->flushing.acquire();
  Status status = Done{};
  if (!io_.index().givenUp()) {
    status = co_await io_.commit(
        {.kind = IndexChange::Kind::kRemove, .object = id, .dropEnd = ~uint64_t{0}});
    if (status) syncer_.unloadHeld(*object, Object::Presence::kUnknown);
    if (status) object->hasRecord = false;
  }
  object->flushing.release();
  object->loading.release();
  co_return status;
}

Task<Status> ObjectStore::setChecksum(ObjectId id, uint64_t block, uint64_t checksum,
                                      Admission admission) {
  const Pin object(cache_, id);
  if (auto status = co_await cache_.ensureLoaded(*object); !status) co_return status;
  const BlockRange blocks{.first = block, .end = block + 1};
  const auto hold = co_await object->locks.take(RangeLocks::Mode::kChange, blocks);
  const uint64_t begin = block * kBlockBytes;
  if (object->missing() || begin >= object->sizeBytes) co_return Errno(EIO);
  const FileRange range{begin, std::min(kBlockBytes, object->sizeBytes - begin)};
  if (auto status = co_await syncer_.beginChange(*object, admission, blocks); !status)
    co_return status;
  if (auto status = checksums_.ensureChunks(*object, blocks.first, blocks.end); !status)
    co_return status;
  object->sums.wrote(range, &checksum, object->sizeBytes, object->sizeBytes);
  dirty_.noteChanged(*object);
  co_return Done{};
}

bool ObjectStore::hasLostWrites(ObjectId id) {
  const Pin object(cache_, id);
  return object->failed;
}

bool ObjectStore::hasFile(ObjectId id) const {
  return access(pathOf(id).c_str(), F_OK) == 0;
}

Task<Result<ObjectStore::Checksums>> ObjectStore::checksums(ObjectId id, BlockRange blocks) {
  const Pin object(cache_, id);
  if (isLost(*object)) co_return Checksums{.exists = true, .lost = true};
  if (auto status = co_await cache_.ensureLoaded(*object); !status) co_return status.error();
  const auto hold = co_await object->locks.take(
      RangeLocks::Mode::kRead, {blocks.first, blocks.end + ObjectChecksums::kPieceBlocks});
  if (object->missing()) co_return Checksums{};
  if (object->failed) co_return Errno(EIO);
  Checksums found{.exists = true};
  for (uint64_t block = blocks.first; block < std::min(blocks.end, blocksOf(object->sizeBytes));) {
    if (auto status = checksums_.ensureChunks(*object, block, block + 1); !status)
      co_return status.error();
    if (const auto sum = object->sums.get(block)) {
      found.sums.push_back(*sum);
      ++block;
    } else if (auto status = co_await checksums_.sumPiece(*object, block); !status) {
      co_return status.error();
    }
  }
  found.sizeBytes = object->sizeBytes;
  found.nextBlock = nextUsedBlock(*object, blocks.end);
  co_return found;
}

Task<Unproven> ObjectStore::unproven(ObjectId id) {
  const Pin object(cache_, id);
  if (isLost(*object)) co_return Unproven();
  Status examined = co_await cache_.ensureLoaded(*object);
  if (examined && object->recovered) examined = co_await checksums_.sumAhead(*object);
  Unproven found = checksums_.knownUnproven(*object);
  found.isPartial = !examined;
  if (examined) co_return found;
  // The index has the failed vote even if the file cannot be opened.
  const auto stored = io_.reader().find(id);
  const auto list = io_.reader().sums(id, kUnprovenListChunk);
  if (stored && list)
    found.failedVote = decodeUnprovenList(stored->record.version, *list).failedVote;
  co_return found;
}

Task<Status> ObjectStore::setProven(ObjectId id) {
  const Pin object(cache_, id);
  if (isLost(*object)) co_return Done{};
  if (auto status = co_await cache_.ensureLoaded(*object); !status) co_return status;
  if (checksums_.knownUnproven(*object).blocks.empty()) co_return Done{};
  const auto hold = co_await object->locks.take(RangeLocks::Mode::kChange, {});
  if (object->missing()) co_return Done{};
  if (auto status = co_await syncer_.makeClean(*object); !status) co_return status;
  co_return co_await io_.commit(unprovenChange(*object, {}));
}

Task<Status> ObjectStore::setFailedVote(ObjectId id, FailedVote vote) {
  const Pin object(cache_, id);
  if (isLost(*object)) co_return Done{};
  if (auto status = co_await cache_.ensureLoaded(*object); !status) co_return status;
  const auto hold = co_await object->locks.take(RangeLocks::Mode::kChange, {});
  if (object->missing()) co_return Done{};
  if (auto status = co_await syncer_.makeClean(*object); !status) co_return status;
  Unproven unproven = checksums_.knownUnproven(*object);
  if (unproven.blocks.empty() || unproven.failedVote == vote) co_return Done{};
  unproven.failedVote = std::move(vote);
  co_return co_await io_.commit(unprovenChange(*object, unproven));
}

// Skips whole chunks that have neither data nor checksums. The file alone is not enough: a hole
// that corruption has made must not pass for zeros.
uint64_t ObjectStore::nextUsedBlock(const Object& object, uint64_t block) {
  const uint64_t end = blocksOf(object.sizeBytes);
  if (block >= end) return kNoBlock;
  if (block == 0 || block % kChunkBlocks != 0) return block;
  uint64_t chunk = chunkOfBlock(end - 1);
  const off_t data = lseek(object.fd, static_cast<off_t>(block * kBlockBytes), SEEK_DATA);
  const bool seekFailed = data < 0 && errno != ENXIO;
  const auto stored = io_.reader().nextChunk(object.id, chunkOfBlock(block));
  if (seekFailed || !stored) return block;
  if (data >= 0) chunk = std::min(chunk, chunkOfBlock(static_cast<uint64_t>(data) / kBlockBytes));
  return std::min(chunk, *stored) * kChunkBlocks;
}

Task<Status> ObjectStore::checkEdges(ObjectId id, FileRange range) {
  const Pin object(cache_, id);
  if (auto status = co_await cache_.ensureLoaded(*object); !status) co_return status;
  if (object->missing()) co_return Done{};
  const uint64_t from = std::min(range.offsetBytes, object->sizeBytes), first = from / kBlockBytes;
  // Writes that stream into a new object do not wait for each other here.
  if (!object->hasRecord &&
      (from == object->sizeBytes || (from | range.endBytes()) % kBlockBytes == 0))
    co_return Done{};
  const auto hold = co_await object->locks.take(RangeLocks::Mode::kRead,
                                                {first, (range.endBytes() / kBlockBytes) + 1});
  if (object->missing()) co_return Done{};
  co_return co_await checksums_.verifyEdges(*object, std::min(range.offsetBytes, object->sizeBytes),
                                            range.endBytes());
}

Task<Status> ObjectStore::resize(ObjectId id, uint64_t sizeBytes, Admission admission) {
  if (auto status = co_await cleaner_.waitForRoom(); !status) co_return status;
  const Pin object(cache_, id);
  if (auto status = co_await cache_.ensureLoaded(*object); !status) co_return status;
  const auto hold = co_await object->locks.take(RangeLocks::Mode::kChange, {});
  const bool isNew = object->missing();
  if (isNew) {
    if (auto status = syncer_.mayChange(*object, admission); !status) co_return status;
    if (auto status = co_await cache_.create(*object); !status) co_return status;
  }
  if (!isNew && object->sizeBytes == sizeBytes) co_return Done{};
  co_return co_await truncateHeld(*object, sizeBytes, admission);
}

// A file without a record is dirty, whereas a record without a file is lost data.
Task<Status> ObjectStore::discard(ObjectId id) {
  const Pin object(cache_, id);
  const auto hold = co_await object->locks.take(RangeLocks::Mode::kChange, {});
  co_await object->loading.acquire();
  co_await object->flushing.acquire();
  Status status = Done{};
  if (!io_.index().givenUp() && io_.reader().find(id).errnoOrZero() != ENOENT)
    status = co_await io_.commit(
        {.kind = IndexChange::Kind::kRemove, .object = id, .dropEnd = ~uint64_t{0}});
  if (status) status = co_await syncer_.destroyHeld(*object);
  object->flushing.release();
  object->loading.release();
  co_return status;
}

Task<Status> ObjectStore::setMtime(ObjectId id, Time mtime) {
  const Pin object(cache_, id);
  if (auto status = co_await cache_.ensureLoaded(*object); !status) co_return status;
  const timespec time{mtime.seconds, mtime.nanoseconds};
  if (const int error = co_await io_.applyMtime(*object, time)) co_return Errno(error);
  co_return Done{};
}

// The block after the last one with a stored checksum. Only whole blocks of zeros can follow.
Result<uint64_t> ObjectStore::storedChecksumsEnd(const Object& object) {
  uint64_t end = 0;
  for (uint64_t chunk = 0; chunk < std::min(kDirtyListChunk, kUnprovenListChunk);) {
    const auto checksums = checksums_.storedSums(object, chunk);
    if (!checksums) return checksums.error();
    if (!checksums->empty()) end = (chunk * kChunkBlocks) + checksums->size();
    const auto next = io_.reader().nextChunk(object.id, chunk + 1);
    if (!next) return next.error();
    chunk = *next;
  }
  return end;
}

// Whether the last block would match its stored checksum if the object had that size.
Task<Result<bool>> ObjectStore::matchesLastChecksum(Object& object, uint64_t sizeBytes) {
  if (sizeBytes == 0) co_return true;
  const uint64_t block = blocksOf(sizeBytes) - 1;
  std::vector<std::byte> data(sizeBytes - (block * kBlockBytes));
  const auto bytes = co_await io_.readFully(object.fd, block * kBlockBytes, data);
  if (!bytes) co_return bytes.error();
  if (auto status = checksums_.ensureChunks(object, block, block + 1); !status)
    co_return status.error();
  co_return object.sums.get(block) == blockSum(data.data(), *bytes);
}

// False: the recorded size is right. Only a dirty record has `marked`.
Task<Result<bool>> ObjectStore::isFileSizeRight(Object& object,
                                                const std::optional<BlockSet>& marked,
                                                uint64_t storedEnd, bool isRecordConfirmed) {
  const uint64_t fileBytes = object.conflictingBytes.value_or(0), fileEnd = blocksOf(fileBytes);
  const uint64_t recordBytes = object.sizeBytes, recordEnd = blocksOf(recordBytes);
  // A short last block always has a stored checksum, and a match proves its length.
  const bool recordEndsShort = recordBytes % kBlockBytes != 0;
  bool recordFits = recordEndsShort ? storedEnd == recordEnd : storedEnd <= recordEnd;
  if (recordFits && recordBytes < fileBytes) {
    const auto matches = co_await matchesLastChecksum(object, recordBytes);
    if (!matches) co_return matches.error();
    if (*matches && recordEndsShort) co_return false;
    recordFits = *matches || isRecordConfirmed;
  }
  bool fileFits = false;
  if (storedEnd <= fileEnd) {
    const auto matches = co_await matchesLastChecksum(object, fileBytes);
    if (!matches) co_return matches.error();
    if (*matches && fileBytes % kBlockBytes != 0) co_return true;
    fileFits =
        *matches || (marked && (storedEnd < fileEnd || marked->contains({fileEnd - 1, fileEnd})));
  }
  if (!fileFits && !recordFits) co_return cache_.checkSize(object).error();
  // If both fit, only zeros were synced between them.
  co_return fileFits && !(recordFits && isRecordConfirmed);
}

Task<Status> ObjectStore::resolveSizeConflict(ObjectId id,
                                              std::span<const uint64_t> otherSizesBytes) {
  const Pin object(cache_, id);
  if (auto status = co_await cache_.ensureLoaded(*object, OnSizeConflict::kLoad); !status)
    co_return status;
  const auto hold = co_await object->locks.take(RangeLocks::Mode::kChange, {});
  if (!object->conflictingBytes) {
    if (hasSizeConflict(id)) cache_.clearFault(id);
    co_return Done{};
  }
  const uint64_t fileBytes = *object->conflictingBytes;
  const auto found = io_.reader().find(id);
  if (!found) co_return Errno(EIO);
  const ObjectRecord& record = found->record;
  const auto marked = cache_.markedBlocks(id, record);
  const auto storedEnd = storedChecksumsEnd(*object);
  if (!marked || !storedEnd) co_return Errno(EIO);
  const auto markedIfDirty = record.dirty ? std::optional(*marked) : std::nullopt;
  const bool isConfirmed = std::ranges::count(otherSizesBytes, record.sizeBytes) > 0;
  const auto fileWins = co_await isFileSizeRight(*object, markedIfDirty, *storedEnd, isConfirmed);
  if (!fileWins) co_return fileWins.error();
  spdlog::warn("{}: object {}: using the size of its {}, which fits the stored checksums",
               io_.name(), objectIdHex(id), *fileWins ? "file" : "record");
  object->conflictingBytes.reset();
  if (!*fileWins) {
    cache_.setFault(id, RecordFault::kWrongFileSize);
    if (record.dirty) {
      ObjectCache::doubtMarked(*object, *marked);
      cache_.foundDirty(*object, unchangedBytes(record, *marked));
    }
    co_return Done{};
  }
  cache_.clearFault(id);
  // Appends need no mark, so any block after the stored checksums may have changed.
  object->atRestBlocks = record.dirty ? *storedEnd : blocksOf(fileBytes);
  ObjectCache::doubtMarked(*object, *marked);
  cache_.foundDirty(*object, fileBytes);
  co_return co_await syncer_.makeClean(*object);
}

// A truncation to 0 needs neither size, and lets a user restore the file in place.
Task<Status> ObjectStore::emptyIfConflicting(ObjectId id, Admission admission) {
  const Pin object(cache_, id);
  if (auto status = co_await cache_.ensureLoaded(*object, OnSizeConflict::kLoad); !status)
    co_return status;
  const auto hold = co_await object->locks.take(RangeLocks::Mode::kChange, {});
  if (!object->conflictingBytes) co_return Done{};
  if (auto status = syncer_.mayChange(*object, admission); !status) co_return status;
  // The record goes first. A crash then leaves a conflict with the size 0, or an empty object.
  IndexChange change{.kind = IndexChange::Kind::kClean,
                     .object = id,
                     .record = {.version = object->version + 1},
                     .dropEnd = ~uint64_t{0}};
  if (auto status = co_await io_.commit(std::move(change)); !status) co_return status;
  ++object->version;
  object->sizeBytes = object->atRestBlocks = 0;
  object->sums = BlockSums();
  int error =
      co_await io_.disk().call([fd = object->fd] { return ftruncate(fd, 0) == 0 ? 0 : errno; });
  if (error == 0)
    error = -co_await io_.disk().operate(
        [&](io_uring_sqe* sqe) { io_uring_prep_fsync(sqe, object->fd, IORING_FSYNC_DATASYNC); });
  if (error != 0) co_return Errno(error);
  object->conflictingBytes.reset();
  cache_.clearFault(id);
  co_return Done{};
}

Task<Status> ObjectStore::cut(ObjectId id, uint64_t sizeBytes, Admission admission) {
  const Pin object(cache_, id);
  // That lets a user restore the file in place.
  if (sizeBytes == 0 && admission.holds())
    if (auto status = co_await acceptUnverified(id); !status) co_return status;
  auto figures = co_await stat(id);
  if (object->conflictingBytes && sizeBytes == 0)
    co_return co_await emptyIfConflicting(id, admission);
  if (!figures) co_return figures.error();
  if (figures->lost) {
    if (sizeBytes != 0) co_return Done{};  // what remains is still lost
    if (!admission.holds()) co_return Errno(EAGAIN);
    co_return co_await resetLost(id);
  }
  if (figures->sizeBytes > sizeBytes) {
    auto existed = co_await truncate(id, sizeBytes, admission);
    if (!existed) co_return existed.error();
  }
  // Also what is not longer: an earlier call may have cut it and come no further.
  auto existed = co_await sync(id);
  co_return statusOf(existed);
}

}  // namespace trainfs::oss
