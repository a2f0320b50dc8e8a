// Clones. A step appends to the target, and makes it clean before it replies. Otherwise a crash
// would have its checksums computed from the disk, which would hide corruption of the source.
#include <fcntl.h>
#include <linux/fiemap.h>
#include <linux/fs.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>

#include "oss/store/clone_step.h"
#include "oss/store/object_store.h"
#include "trainfs/base/descriptor.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/bulk.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {

namespace {

constexpr uint32_t kCloneSlots = 4;
constexpr std::chrono::milliseconds kCloneSlotWait{1000}, kCloneSlotPoll{10};

// Returns an errno, or 0.
int reflinkRange(int source, int target, FileRange range) {
  const file_clone_range request{.src_fd = source,
                                 .src_offset = range.offsetBytes,
                                 .src_length = range.lengthBytes,
                                 .dest_offset = range.offsetBytes};
  return ioctl(target, FICLONERANGE, &request) == 0 ? 0 : errno;
}

// Narrows `range` to its first run of data, or to nothing. Returns an errno, or 0.
int narrowToData(int fd, FileRange& range) {
  const uint64_t end = range.endBytes();
  const off_t data = lseek(fd, static_cast<off_t>(range.offsetBytes), SEEK_DATA);
  if (data < 0 && errno != ENXIO) return errno;
  range = {end, 0};
  if (data < 0 || static_cast<uint64_t>(data) >= end) return 0;
  const off_t hole = lseek(fd, data, SEEK_HOLE);
  if (hole <= data) return EIO;
  range = {static_cast<uint64_t>(data), std::min<uint64_t>(hole, end) - data};
  return 0;
}

bool hasSharedExtent(int fd, FileRange range) {
  constexpr uint32_t kExtents = 32;
  std::vector<uint64_t> memory((sizeof(fiemap) + (kExtents * sizeof(fiemap_extent))) / 8);
  auto* map = reinterpret_cast<fiemap*>(memory.data());
  for (uint64_t at = range.offsetBytes; at < range.endBytes();) {
    map->fm_start = at;
    map->fm_length = range.endBytes() - at;
    map->fm_flags = 0;
    map->fm_extent_count = kExtents;
    if (ioctl(fd, FS_IOC_FIEMAP, map) != 0) return false;
    for (const fiemap_extent& extent : std::span(map->fm_extents, map->fm_mapped_extents)) {
      if ((extent.fe_flags & FIEMAP_EXTENT_SHARED) != 0) return true;
      at = extent.fe_logical + extent.fe_length;
    }
    if (map->fm_mapped_extents < kExtents) break;
  }
  return false;
}

}  // namespace

Task<bool> ObjectStore::takeCloneSlot() {
  for (auto left = kCloneSlotWait; cloning_ >= kCloneSlots; left -= kCloneSlotPoll) {
    if (left.count() <= 0) co_return false;
    co_await sleepFor(reactor_, kCloneSlotPoll);
  }
  ++cloning_;
  co_return true;
}

Task<bool> ObjectStore::canClone(ObjectId source, ObjectId target, uint64_t offsetBytes) {
  const auto figures = co_await stat(target);
  co_return figures &&
      figures->sizeBytes >=
          offsetBytes&& CloneStep::read(io_.reader(), source, offsetBytes).has_value();
}

Task<Result<ObjectStore::Cloned>> ObjectStore::clone(ObjectId source, ObjectId target,
                                                     uint64_t offsetBytes, const MayCopy& mayCopy,
                                                     Admission admission) {
  if (auto status = co_await resize(target, offsetBytes, admission); !status)
    co_return status.error();
  const Pin object(cache_, target);
  if (auto status = co_await cache_.ensureLoaded(*object); !status) co_return status.error();
  const auto hold = co_await object->locks.take(RangeLocks::Mode::kChange, {});
  const auto step = CloneStep::read(io_.reader(), source, offsetBytes);
  if (!step || object->missing() || object->sizeBytes != offsetBytes) co_return Cloned{};

  const uint64_t endBytes = step->data.endBytes();
  if (auto status = co_await truncateHeld(*object, endBytes, admission); !status)
    co_return status.error();
  const uint64_t first = step->data.offsetBytes / kBlockBytes;
  if (auto filled = co_await cloneData(*object, *step, mayCopy); !filled) {
    spdlog::info("{}: object {}: cannot clone object {} at offset {}: {}", io_.name(),
                 objectIdHex(target), objectIdHex(source), offsetBytes,
                 std::strerror(filled.error().code()));
    object->sums.invalidate({first, blocksOf(endBytes)});
    if (auto status = co_await truncateHeld(*object, offsetBytes, admission); !status)
      co_return status.error();
    co_return Cloned{};
  }
  for (size_t i = 0; i < step->checksums.size(); ++i) {
    if (i % kChunkBlocks == 0) object->sums.load(chunkOfBlock(first + i), {}, endBytes);
    object->sums.set(first + i, step->checksums[i]);
  }
  if (auto status = co_await syncer_.makeClean(*object); !status) co_return status.error();
  co_return Cloned{.digest = step->digest(),
                   .nextBytes = endBytes == step->record.sizeBytes ? kBulkNowhere : endBytes};
}

// The target is dirty, and has a hole where the step has data.
Task<Status> ObjectStore::cloneData(Object& target, const CloneStep& step, const MayCopy& mayCopy) {
  const std::string path = pathOf(step.source);
  const int fd = co_await io_.disk().openFile(path, O_RDONLY);
  if (fd < 0) co_return Errno(-fd);
  const Descriptor source(fd);
  struct stat attributes = {};
  if (fstat(fd, &attributes) != 0 ||
      static_cast<uint64_t>(attributes.st_size) != step.record.sizeBytes)
    co_return Errno(EIO);
  if (step.data.lengthBytes > 0) {
    const int error =
        co_await io_.disk().call([&] { return reflinkRange(fd, target.fd, step.data); });
    const bool unsupported =
        error == EOPNOTSUPP || error == ENOTTY || error == EXDEV || error == EINVAL;
    if (error != 0 && !unsupported) co_return Errno(error);
    if (unsupported)
      if (auto status = co_await copyData(target, fd, step.data, mayCopy); !status)
        co_return status;
  }
  if (!step.isCurrent(io_.reader())) co_return Errno(EBUSY);
  co_return Done{};
}

Task<Status> ObjectStore::copyData(Object& target, int source, FileRange range,
                                   const MayCopy& mayCopy) {
  constexpr uint64_t kCopyBytes = ObjectChecksums::kPieceBlocks * kBlockBytes;
  std::vector<std::byte> memory(std::min(kCopyBytes, range.lengthBytes));
  FileRange run{range.offsetBytes, 0};
  while (run.offsetBytes < range.endBytes()) {
    if (run.lengthBytes == 0) {
      run.lengthBytes = range.endBytes() - run.offsetBytes;
      const int error = co_await io_.disk().call([&] { return narrowToData(source, run); });
      if (error != 0) co_return Errno(error);
      continue;
    }
    const auto piece = std::span(memory).first(std::min(kCopyBytes, run.lengthBytes));
    if (auto status = mayCopy(piece.size()); !status) co_return status;
    const auto bytes = co_await io_.readFully(source, run.offsetBytes, piece);
    if (!bytes || *bytes != piece.size()) co_return Errno(EIO);
    if (auto status = co_await io_.writeFully(target.fd, run.offsetBytes, piece); !status)
      co_return status;
    dirty_.noteChanged(target);
    cleaner_.noteStreamed(target, piece.size());
    run = {run.offsetBytes + piece.size(), run.lengthBytes - piece.size()};
  }
  co_return Done{};
}

// Only XFS is asked. ext4 shares no blocks, and on Btrfs and ZFS every overwrite takes space.
Task<bool> ObjectStore::sharesBlocks(ObjectId id, FileRange range) {
  if (!speculative_ || range.lengthBytes == 0) co_return false;
  const Pin object(cache_, id);
  if (auto status = co_await cache_.ensureLoaded(*object); !status) co_return false;
  co_await object->loading.acquire();  // so that no destruction closes the descriptor
  const int shares = co_await io_.disk().call(
      [fd = object->fd, range] { return fd >= 0 && hasSharedExtent(fd, range) ? 1 : 0; });
  object->loading.release();
  co_return shares != 0;
}

}  // namespace trainfs::oss
