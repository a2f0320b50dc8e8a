#include "oss/store/block_scrubber.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <bit>
#include <cerrno>
#include <cstring>
#include <utility>

#include "trainfs/base/descriptor.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/bulk.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {

namespace {

// The checksums of different data are this close with a probability of 3 in 10^10.
constexpr int kFlippedChecksumBitsMax = 8;

}  // namespace

// The kernel writes the dirty pages of a range back before it reads the range with O_DIRECT.
Task<Status> BlockScrubber::verifyOnDisk(ObjectId id, BlockRange blocks,
                                         std::span<std::byte> room) {
  const ObjectCache::Pin object(cache_, id);
  if (auto status = co_await cache_.ensureLoaded(*object); !status) co_return status;
  const auto hold = co_await object->locks.take(RangeLocks::Mode::kRead, blocks);
  if (object->missing()) co_return Done{};
  const std::string path = io_.pathOf(id);
  const int opened = co_await io_.disk().openFile(path, O_RDONLY | O_DIRECT | O_NOATIME);
  const Descriptor direct(std::max(opened, -1));
  if (opened == -ENOENT) {
    spdlog::error("{}: object {} is in the index, but its file is missing", io_.name(),
                  objectIdHex(id));
    // The open descriptor would hide the loss from the repair.
    if (object->pins == 1 && !object->changedHere) cache_.closeFile(*object);
    co_return Errno(EIO);
  }

  const uint64_t begin = blocks.first * kBlockBytes;
  const uint64_t end = std::min(blocks.end * kBlockBytes, object->sizeBytes);
  if (begin >= end) co_return Done{};
  Result<size_t> bytes = Errno(EINVAL);
  if (direct)
    bytes = co_await io_.readFully(*direct, begin, room.first(blocksOf(end - begin) * kBlockBytes));
  if (bytes.errnoOrZero() == EINVAL)  // no O_DIRECT here
    bytes = co_await io_.readFully(object->fd, begin, room.first(end - begin));
  if (!bytes || *bytes < end - begin) {
    spdlog::error("{}: object {}: cannot read {} bytes at offset {}: {}", io_.name(),
                  objectIdHex(id), end - begin, begin,
                  bytes ? "file is too short" : std::strerror(bytes.error().code()));
    co_return Errno(bytes.errnoOrZero() == ENOMEM ? ENOMEM : EIO);
  }

  if (auto status = checksums_.ensureChunks(*object, blocks.first, blocksOf(end)); !status)
    co_return status;
  for (uint64_t at = begin; at < end; at += kBlockBytes) {
    const auto known = object->sums.get(at / kBlockBytes);
    if (!known) continue;  // written since the last sync
    const uint64_t found = blockSum(room.data() + (at - begin), std::min(kBlockBytes, end - at));
    if (auto same = checksums_.compare(*object, at / kBlockBytes, found, *known); !same)
      co_return same;
  }
  co_return Done{};
}

// The caller is alone with the object. The next sync stores the checksums of a dirty one.
Task<Status> BlockScrubber::correctChecksum(ObjectState& object, uint64_t block,
                                            uint64_t checksum) {
  spdlog::warn("{}: object {}, block {}: correcting its checksum in the index", io_.name(),
               objectIdHex(object.id), block);
  object.sums.set(block, checksum);
  if (object.dirty) co_return Done{};
  object.sums.markStored();
  IndexChange change{.kind = IndexChange::Kind::kClean,
                     .object = object.id,
                     .record = {.version = object.version, .sizeBytes = object.sizeBytes}};
  const uint64_t chunk = chunkOfBlock(block);
  change.chunks.emplace(chunk, BlockSums::stored(object.sums.chunks().at(chunk)));
  co_return co_await io_.commit(std::move(change));
}

// The block is not marked dirty, so a crash leaves the block either repaired or detectably corrupt.
Task<Result<bool>> BlockScrubber::restoreBlock(ObjectId id, uint64_t block,
                                               std::span<const std::byte> data) {
  const ObjectCache::Pin object(cache_, id);
  if (auto status = co_await cache_.ensureLoaded(*object); !status) co_return status.error();
  const auto hold = co_await object->locks.take(RangeLocks::Mode::kChange, {});
  const uint64_t begin = block * kBlockBytes;
  if (object->missing() || begin >= object->sizeBytes) co_return false;
  if (auto status = checksums_.ensureChunks(*object, block, block + 1); !status)
    co_return status.error();
  const auto stored = object->sums.get(block);
  const uint64_t checksum = blockSum(data.data(), data.size());
  if (data.size() != std::min(kBlockBytes, object->sizeBytes - begin) || !stored ||
      std::popcount(*stored ^ checksum) > kFlippedChecksumBitsMax)
    co_return false;
  if (*stored != checksum)
    if (auto status = co_await correctChecksum(*object, block, checksum); !status)
      co_return status.error();
  struct stat before = {};
  if (fstat(object->fd, &before) != 0) co_return Errno(errno);
  if (auto status = co_await io_.writeFully(object->fd, begin, data); !status)
    co_return status.error();
  co_await io_.applyMtime(*object, before.st_mtim);
  if (object->dirty) {
    if (auto status = co_await syncer_.flushData(*object); !status) co_return status.error();
    co_return true;
  }
  const int result = co_await io_.disk().operate(
      [&](io_uring_sqe* sqe) { io_uring_prep_fsync(sqe, object->fd, IORING_FSYNC_DATASYNC); });
  if (result < 0) co_return Errno(-result);
  co_return true;
}

}  // namespace trainfs::oss
