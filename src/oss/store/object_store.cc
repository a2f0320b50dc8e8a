// Requests: read, write, punch, truncate, stat, seek, destroy. What happens to an object's sums is
// in block_sums.cc.
#include "oss/store/object_store.h"

#include <fcntl.h>
#include <linux/falloc.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cstring>

#include "base/file_extents.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/bulk.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {

namespace {

using Mode = RangeLocks::Mode;

uint64_t roundDown(uint64_t bytes) {
  return bytes / kBlockBytes * kBlockBytes;
}

BlockRange blocksIn(FileRange range) {
  return {range.offsetBytes / kBlockBytes, blocksOf(range.endBytes())};
}

uint64_t lastBlock(uint64_t sizeBytes) {
  return sizeBytes == 0 ? 0 : (sizeBytes - 1) / kBlockBytes;
}

// What is dirty keeps its descriptor, so there must be more of those.
ObjectStoreLimits usable(ObjectStoreLimits limits) {
  limits.dirtyObjects = std::min(limits.dirtyObjects, limits.descriptors * 3 / 4);
  return limits;
}

}  // namespace

ObjectStore::ObjectStore(Reactor& reactor, ObjectIndex& index, std::string directory,
                         std::string name, const ObjectStoreLimits& limits)
    : reactor_(reactor),
      limits_(usable(limits)),
      io_(reactor, index, std::move(directory), std::move(name)),
      speculative_(preallocatesSpeculatively(io_.directory().c_str())) {}

size_t ObjectStore::roomFor(FileRange range) {
  return blocksOf(range.endBytes()) * kBlockBytes - roundDown(range.offsetBytes);
}

Task<Result<ObjectStore::Slice>> ObjectStore::read(ObjectId id, FileRange range,
                                                   std::span<std::byte> room, Reading reading) {
  Pin object(cache_, id);
  if (auto status = co_await cache_.ensureLoaded(*object, OnSizeConflict::kLoad); !status)
    co_return status.error();
  if (object->missing()) co_return Slice{.missing = true};
  auto hold = co_await object->locks.take(Mode::kRead, blocksIn(range));
  if (object->missing()) co_return Slice{.missing = true};  // destroyed meanwhile
  if (object->conflictingBytes) {
    if (range.endBytes() > std::min(object->sizeBytes, *object->conflictingBytes))
      co_return cache_.checkSize(*object).error();
    reading = Reading::kVerified;
  }
  uint64_t end = std::min(range.endBytes(), object->sizeBytes);
  if (range.offsetBytes >= end) co_return Slice{};
  FileRange wanted{range.offsetBytes, end - range.offsetBytes};
  BlockRange blocks = blocksIn(wanted);
  if (auto status = checksums_.ensureChunks(*object, blocks.first, blocks.end); !status)
    co_return status.error();
  if (reading == Reading::kInPlace && maySendInPlace(*object, wanted)) {
    if (auto slice = inPlace(*object, wanted)) co_return std::move(*slice);
    const bool loaded = co_await io_.disk().loadIntoCache(object->fd, wanted);
    // A sync may have let go of the checksums meanwhile.
    if (auto status = checksums_.ensureChunks(*object, blocks.first, blocks.end); !status)
      co_return status.error();
    if (loaded)
      if (auto slice = inPlace(*object, wanted)) co_return std::move(*slice);
  }

  // A block that is wanted in part can be verified only as a whole.
  uint64_t from = wanted.offsetBytes;
  if (object->sums.get(blocks.first)) from = roundDown(from);
  uint64_t to = end;
  if (object->sums.get(blocks.end - 1)) to = std::min(blocks.end * kBlockBytes, object->sizeBytes);
  auto bytes = co_await io_.readFully(object->fd, from, room.first(to - from));
  if (!bytes || *bytes < to - from) {
    spdlog::error("{}: object {}: cannot read {} bytes at offset {}: {}", io_.name(),
                  objectIdHex(id), to - from, from,
                  bytes ? "file is too short" : strerror(bytes.error().code()));
    co_return Errno(EIO);
  }
  // A sync may have let go of them meanwhile.
  if (auto status = checksums_.ensureChunks(*object, blocks.first, blocks.end); !status)
    co_return status.error();
  co_return sumSlice(*object, wanted, {from, to - from}, room.first(to - from),
                     reading == Reading::kVerified);
}

// Not of what is being written, which would often be asked for twice; nor of little, whose copy
// costs less than finding out.
bool ObjectStore::maySendInPlace(const Object& object, FileRange wanted) {
  bool whole = wanted.offsetBytes % kBlockBytes == 0 &&
               (wanted.endBytes() % kBlockBytes == 0 || wanted.endBytes() == object.sizeBytes);
  return !object.dirty && whole && wanted.lengthBytes >= kInPlaceBytesLeast;
}

std::optional<ObjectStore::Slice> ObjectStore::inPlace(Object& object, FileRange wanted) {
  if (!maySendInPlace(object, wanted)) return std::nullopt;
  auto [first, end] = blocksIn(wanted);
  Slice slice;
  slice.sums.reserve(end - first);
  for (uint64_t block = first; block < end; ++block) {
    auto sum = object.sums.get(block);
    if (!sum) return std::nullopt;
    slice.sums.push_back(*sum);
  }
  if (!isCached(object.fd, wanted)) return std::nullopt;
  slice.cached = {{std::make_shared<Pin>(cache_, object), &object.fd}, wanted};
  return slice;
}

// Sums at rest go out as they are and the client verifies them; what has none, or only covers more
// than is wanted, is summed here.
Result<ObjectStore::Slice> ObjectStore::sumSlice(Object& object, FileRange wanted, FileRange read,
                                                 std::span<const std::byte> data, bool verify) {
  Slice slice;
  slice.data = data.subspan(wanted.offsetBytes - read.offsetBytes, wanted.lengthBytes);
  slice.sums.reserve(blockPieces(wanted.offsetBytes, wanted.lengthBytes));
  for (uint64_t at = wanted.offsetBytes; at < wanted.endBytes();) {
    uint64_t block = at / kBlockBytes, begin = block * kBlockBytes;
    uint64_t blockEnd = std::min(begin + kBlockBytes, object.sizeBytes);
    uint64_t pieceEnd = std::min(blockEnd, wanted.endBytes());
    auto sumOf = [&](uint64_t from, uint64_t to) {
      return blockSum(data.data() + (from - read.offsetBytes), to - from);
    };
    auto atRest = object.sums.get(block);
    // A sync beside this read may have found a sum that was unknown when the read was planned.
    bool whole = begin >= read.offsetBytes && blockEnd <= read.endBytes();
    bool asItIs = atRest && at == begin && pieceEnd == blockEnd;
    if (atRest && whole && (!asItIs || verify))
      if (auto same = checksums_.compare(object, block, sumOf(begin, blockEnd), *atRest); !same)
        return same.error();
    slice.sums.push_back(asItIs ? *atRest : sumOf(at, pieceEnd));
    at = pieceEnd;
  }
  return slice;
}

Task<Status> ObjectStore::write(ObjectId id, uint64_t offsetBytes, std::span<const std::byte> data,
                                const uint64_t* pieceSums, Admission admission, Writing writing) {
  FileRange range{offsetBytes, data.size()};
  const iovec memory{const_cast<std::byte*>(data.data()), data.size()};
  const Payload payload{range, {&memory, 1}, pieceSums};
  if (auto status = co_await cleaner_.waitForRoom(); !status) co_return status;
  Pin object(cache_, id);
  if (object->presence == Object::Presence::kUnknown)
    co_await cache_.createIfNew(*object, admission);
  while (true) {
    if (auto status = co_await cache_.ensureLoaded(*object); !status) co_return status;
    // A write past the end changes the size, so it is alone from the old end on.
    bool grows = object->missing() || range.endBytes() > object->sizeBytes;
    BlockRange blocks = blocksIn(range);
    if (grows) blocks = {std::min(blocks.first, lastBlock(object->sizeBytes))};
    object->pipelined |= object->writes++ > 0 || writing == Writing::kBehind;
    if (writing != Writing::kCached && isStreamedAppend(*object, range)) {
      const Status status = co_await appendInGroup(*object, payload, blocks, admission);
      --object->writes;
      co_return status;
    }
    auto hold = co_await object->locks.take(Mode::kChange, blocks);
    bool growsNow = object->missing() || range.endBytes() > object->sizeBytes;
    bool wasCut = growsNow && !grows;  // by an earlier request, so more must be locked
    Status status = Done{};
    if (!wasCut) status = co_await writeHeld(*object, payload, admission, writing);
    --object->writes;
    if (!wasCut) co_return status;
  }
}

Task<Status> ObjectStore::writeHeld(Object& object, Payload payload, Admission admission,
                                    Writing writing) {
  const FileRange range = payload.range;
  if (object.missing()) {
    if (auto status = syncer_.mayChange(object, admission); !status) co_return status;
    if (auto status = co_await cache_.create(object); !status) co_return status;
  }
  uint64_t changesFrom = std::min(range.offsetBytes, object.sizeBytes);
  if (auto status = co_await checksums_.verifyEdges(object, changesFrom, range.endBytes()); !status)
    co_return status;
  if (range.offsetBytes > object.sizeBytes) co_await dropPreallocation(object, range.offsetBytes);
  BlockRange changed{changesFrom / kBlockBytes, blocksOf(range.endBytes())};
  if (auto status = co_await syncer_.beginChange(object, admission, changed); !status)
    co_return status;
  auto ensureSums = [&, blocks = blocksIn(range)]() -> Status {
    uint64_t last = lastBlock(object.sizeBytes);
    if (auto status = checksums_.ensureChunks(object, last, last + 1); !status) return status;
    return checksums_.ensureChunks(object, blocks.first, blocks.end);
  };
  if (auto status = ensureSums(); !status) co_return status;

  auto storing = writing != Writing::kCached && writesDirectly(object, payload)
                     ? writeDirectly(object, payload)
                     : writeCached(object, payload);
  Status status = co_await storing;
  // Only now: writes to other blocks, and one that grows the object, may have run meanwhile.
  Status sums = ensureSums();
  uint64_t oldSize = object.sizeBytes, newSize = std::max(oldSize, range.endBytes());
  if (!status) {
    struct stat attributes;
    if (newSize > oldSize)
      newSize = fstat(object.fd, &attributes) == 0 ? attributes.st_size : oldSize;
    spdlog::error("{}: object {}: cannot write {} bytes at offset {}: {}", io_.name(),
                  objectIdHex(object.id), range.lengthBytes, range.offsetBytes,
                  strerror(status.error().code()));
  }
  if (!sums)  // the bytes are there, and what is known may be of those before
    object.sums.invalidate({changed.first, std::min(changed.end, blocksOf(newSize))});
  else if (status)
    object.sums.wrote(range, payload.pieceSums, oldSize, newSize);
  else
    object.sums.lost(range, oldSize, newSize);
  object.sizeBytes = newSize;
  dirty_.noteChanged(object);
  if (range.lengthBytes >= kBlockBytes) cleaner_.noteStreamed(object, range.lengthBytes);
  cleaner_.cleanIfLarge(object);
  co_return status ? sums : status;
}

Task<Status> ObjectStore::writeCached(Object& object, Payload payload) {
  uint64_t offsetBytes = payload.range.offsetBytes;
  for (const iovec& part : payload.parts) {
    const std::span data(static_cast<const std::byte*>(part.iov_base), part.iov_len);
    if (auto status = co_await io_.writeFully(object.fd, offsetBytes, data); !status)
      co_return status;
    offsetBytes += data.size();
  }
  co_return Done{};
}

// Before the object grows by a hole that ends at `holeEndBytes`. Space that XFS has preallocated
// there would become part of the file for good, and be charged to its owner. A failure only wastes
// that space. The caller is alone with the object from its end on.
Task<> ObjectStore::dropPreallocation(Object& object, uint64_t holeEndBytes) {
  const uint64_t from = roundUpToAllocation(object.sizeBytes);
  const uint64_t end = roundUpToAllocation(holeEndBytes);
  if (!speculative_ || object.sizeBytes == 0 || from >= end) co_return;
  co_await io_.disk().operate([&](io_uring_sqe* sqe) {
    io_uring_prep_fallocate(sqe, object.fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, from,
                            end - from);
  });
}

Task<ObjectStore::Existed> ObjectStore::punch(ObjectId id, FileRange range, Admission admission) {
  Pin object(cache_, id);
  if (auto status = co_await cache_.ensureLoaded(*object); !status) co_return status.error();
  auto hold = co_await object->locks.take(Mode::kChange, blocksIn(range));
  if (object->missing()) co_return false;
  uint64_t end = std::min(range.endBytes(), object->sizeBytes);
  if (range.offsetBytes >= end) co_return true;
  // What is behind the end is in its last block, which goes if all of it is meant.
  uint64_t freedEnd = std::min(range.endBytes(), roundUpToAllocation(object->sizeBytes));
  auto status = co_await punchHeld(*object, {range.offsetBytes, end - range.offsetBytes}, freedEnd,
                                   admission);
  if (!status) co_return status.error();
  co_return true;
}

Task<Status> ObjectStore::punchHeld(Object& object, FileRange range, uint64_t freedEnd,
                                    Admission admission) {
  constexpr uint64_t kChunkBytes = kChunkBlocks * kBlockBytes;
  if (auto status = co_await checksums_.verifyEdges(object, range.offsetBytes, range.endBytes());
      !status)
    co_return status;
  uint64_t dropFirst = (range.offsetBytes + kChunkBytes - 1) / kChunkBytes;
  uint64_t dropEnd = std::max(dropFirst, range.endBytes() / kChunkBytes);
  if (auto status =
          co_await syncer_.beginChange(object, admission, blocksIn(range), dropFirst, dropEnd);
      !status)
    co_return status;
  auto ensureSums = [&, blocks = blocksIn(range)]() -> Status {
    for (uint64_t edge : {blocks.first, blocks.end - 1})
      if (auto status = checksums_.ensureChunks(object, edge, edge + 1); !status) return status;
    return Done{};
  };
  if (auto status = ensureSums(); !status) {
    ObjectSyncer::doubtDropped(object, dropFirst, dropEnd);
    co_return status;
  }
  int result = co_await io_.disk().operate([&](io_uring_sqe* sqe) {
    io_uring_prep_fallocate(sqe, object.fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE,
                            range.offsetBytes, freedEnd - range.offsetBytes);
  });
  dirty_.noteChanged(object);
  if (result < 0) {
    ObjectSyncer::doubtDropped(object, dropFirst, dropEnd);
    if (result != -EOPNOTSUPP) object.sums.invalidate(blocksIn(range));
    spdlog::error("{}: object {}: cannot punch {} bytes at offset {}: {}", io_.name(),
                  objectIdHex(object.id), range.lengthBytes, range.offsetBytes, strerror(-result));
    co_return Errno(-result);
  }
  Status sums = ensureSums();
  if (sums)
    object.sums.punched(range, object.sizeBytes);
  else
    object.sums.invalidate(blocksIn(range));
  co_return sums;
}

Task<ObjectStore::Existed> ObjectStore::truncate(ObjectId id, uint64_t sizeBytes,
                                                 Admission admission) {
  Pin object(cache_, id);
  if (auto status = co_await cache_.ensureLoaded(*object); !status) co_return status.error();
  auto hold = co_await object->locks.take(Mode::kChange, {});
  if (object->missing()) co_return false;
  if (object->sizeBytes == sizeBytes) co_return true;
  if (auto status = co_await truncateHeld(*object, sizeBytes, admission); !status)
    co_return status.error();
  co_return true;
}

Task<Status> ObjectStore::truncateHeld(Object& object, uint64_t sizeBytes, Admission admission) {
  bool shrinks = sizeBytes < object.sizeBytes;
  uint64_t dropEnd = shrinks ? ~uint64_t{0} : 0;
  auto [from, to] = std::minmax({sizeBytes, object.sizeBytes});
  if (auto intact = co_await checksums_.verifyEdges(object, from, to); !intact) co_return intact;
  co_await dropPreallocation(object, sizeBytes);
  auto status = co_await syncer_.beginChange(object, admission, {from / kBlockBytes},
                                             shrinks ? chunksOf(sizeBytes) : 0, dropEnd);
  if (!status) co_return status;
  for (uint64_t edge : {lastBlock(std::min(sizeBytes, object.sizeBytes)), lastBlock(sizeBytes)}) {
    if (status = checksums_.ensureChunks(object, edge, edge + 1); status) continue;
    ObjectSyncer::doubtDropped(object, chunksOf(sizeBytes), dropEnd);
    co_return status;
  }
  dirty_.noteChanged(object);
  co_await object.loading.acquire();
  const int error = co_await io_.disk().call(
      [fd = object.fd, sizeBytes] { return ftruncate(fd, sizeBytes) == 0 ? 0 : errno; });
  object.loading.release();
  if (error != 0) {
    if (shrinks) object.sums.invalidate({from / kBlockBytes, blocksOf(to)});
    spdlog::error("{}: object {}: cannot change its size from {} to {}: {}", io_.name(),
                  objectIdHex(object.id), object.sizeBytes, sizeBytes, strerror(error));
    co_return Errno(error);
  }
  object.sums.resized(object.sizeBytes, sizeBytes);
  object.sizeBytes = sizeBytes;
  co_return Done{};
}

Task<Result<ObjectStore::Figures>> ObjectStore::stat(ObjectId id) {
  Pin object(cache_, id);
  if (isLost(*object)) co_return Figures{.exists = true, .lost = true};
  if (auto status = co_await cache_.ensureLoaded(*object); !status) co_return status.error();
  if (object->missing()) co_return Figures{};
  struct stat attributes;
  if (fstat(object->fd, &attributes) != 0) {
    spdlog::error("{}: object {}: fstat: {}", io_.name(), objectIdHex(id), strerror(errno));
    co_return Errno(EIO);
  }
  uint64_t usedBytes = static_cast<uint64_t>(attributes.st_blocks) * 512;
  if (speculative_)
    if (auto within = bytesUsedWithinSize(object->fd)) usedBytes = *within;
  co_return Figures{
      .exists = true,
      .sizeBytes = object->sizeBytes,
      .usedBytes = usedBytes,
      .mtime = {attributes.st_mtim.tv_sec, static_cast<uint32_t>(attributes.st_mtim.tv_nsec)}};
}

// If the object cannot be examined, the write itself reports the error.
Task<bool> ObjectStore::wouldAllocate(ObjectId id, FileRange range) {
  const auto hole = co_await seek(id, range.offsetBytes, Sought::kHole);
  if (hole && hole->offsetBytes.value_or(0) < range.endBytes()) co_return true;
  co_return co_await sharesBlocks(id, range);
}

// The file's own holes. Blocks that were written and hold zeros are data, as on a local file
// system, and so is the whole of the last one.
Task<Result<ObjectStore::Place>> ObjectStore::seek(ObjectId id, uint64_t offsetBytes,
                                                   Sought sought) {
  Pin object(cache_, id);
  if (auto status = co_await cache_.ensureLoaded(*object); !status) co_return status.error();
  // During a truncation, the file and `sizeBytes` disagree.
  co_await object->loading.acquire();
  object->loading.release();
  if (object->missing()) co_return Place{};
  bool hole = sought == Sought::kHole;
  uint64_t size = object->sizeBytes, end = roundUpToAllocation(size);
  if (offsetBytes >= end)
    co_return Place{.exists = true,
                    .offsetBytes = hole ? std::optional(offsetBytes) : std::nullopt};
  uint64_t from = std::min(offsetBytes, size - 1);  // the rest of the block is as its last byte
  struct stat attributes;
  int result = fstat(object->fd, &attributes);
  off_t found = lseek(object->fd, static_cast<off_t>(from), hole ? SEEK_HOLE : SEEK_DATA);
  // What a file lost at its end is no hole: who copies it would take it for zeros.
  bool whole = result == 0 && static_cast<uint64_t>(attributes.st_size) >= size;
  if (!whole || (found < 0 && errno != ENXIO)) {
    spdlog::error("{}: object {}: cannot seek to {} from offset {}: {}", io_.name(),
                  objectIdHex(id), hole ? "a hole" : "data", offsetBytes,
                  whole || result != 0 ? strerror(errno) : "file is too short");
    co_return Errno(EIO);
  }
  auto at = static_cast<uint64_t>(found);
  if (at == from) co_return Place{.exists = true, .offsetBytes = offsetBytes};
  if (hole) co_return Place{.exists = true, .offsetBytes = at < size ? at : end};
  if (auto status = confirmHole(*object, from, std::min(at, size)); !status)
    co_return status.error();
  co_return Place{.exists = true, .offsetBytes = at < size ? std::optional(at) : std::nullopt};
}

// The lock keeps the descriptor open.
Task<Eviction> ObjectStore::evictPages(ObjectId id) {
  const Pin object(cache_, id);
  if (auto status = co_await cache_.ensureLoaded(*object); !status) co_return Eviction::kUncertain;
  const auto hold = co_await object->locks.take(RangeLocks::Mode::kRead, {});
  if (object->missing()) co_return Eviction::kUncertain;
  const std::function<int()> drop = [file = object->fd, sizeBytes = object->sizeBytes] {
    return static_cast<int>(evictFromCache(file, sizeBytes));
  };
  const int outcome = co_await io_.disk().call(drop);
  co_return static_cast<Eviction>(outcome);
}

Task<Status> ObjectStore::destroy(ObjectId id) {
  Pin object(cache_, id);
  auto hold = co_await object->locks.take(Mode::kChange, {});
  co_await object->loading.acquire();
  co_await object->flushing.acquire();
  Status status = co_await syncer_.destroyHeld(*object);
  object->flushing.release();
  object->loading.release();
  co_return status;
}

}  // namespace trainfs::oss
