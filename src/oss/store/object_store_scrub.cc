// Gets past the page cache to the disk itself, for the scrubber and for `tfs bench`.
#include <fcntl.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <string>

#include "oss/store/object_store.h"
#include "trainfs/base/descriptor.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/bulk.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {

// The kernel writes the dirty pages of a range back before it reads the range with O_DIRECT.
Task<Status> ObjectStore::verifyOnDisk(ObjectId id, BlockRange blocks, std::span<std::byte> room) {
  const Pin object(*this, stateOf(id));
  if (auto status = co_await ensureLoaded(*object); !status) co_return status;
  const auto hold = co_await object->locks.take(RangeLocks::Mode::kRead, blocks);
  if (object->missing()) co_return Done{};
  const std::string path = pathOf(id);
  const int opened = co_await disk_->openFile(path, O_RDONLY | O_DIRECT | O_NOATIME);
  const Descriptor direct(std::max(opened, -1));
  if (opened == -ENOENT) {
    spdlog::error("{}: object {} is in the index, but its file is missing", name_, objectIdHex(id));
    // The open descriptor would hide the loss from the repair.
    if (object->pins == 1 && !object->changedHere) closeFile(*object);
    co_return Errno(EIO);
  }

  const uint64_t begin = blocks.first * kBlockBytes;
  const uint64_t end = std::min(blocks.end * kBlockBytes, object->sizeBytes);
  if (begin >= end) co_return Done{};
  Result<size_t> bytes = Errno(EINVAL);
  if (direct)
    bytes = co_await readFully(*direct, begin, room.first(blocksOf(end - begin) * kBlockBytes));
  if (bytes.errnoOrZero() == EINVAL)  // no O_DIRECT here
    bytes = co_await readFully(object->fd, begin, room.first(end - begin));
  if (!bytes || *bytes < end - begin) {
    spdlog::error("{}: object {}: cannot read {} bytes at offset {}: {}", name_, objectIdHex(id),
                  end - begin, begin,
                  bytes ? "file is too short" : std::strerror(bytes.error().code()));
    co_return Errno(bytes.errnoOrZero() == ENOMEM ? ENOMEM : EIO);
  }

  if (auto status = ensureChunks(*object, blocks.first, blocksOf(end)); !status) co_return status;
  for (uint64_t at = begin; at < end; at += kBlockBytes) {
    const auto known = object->sums.get(at / kBlockBytes);
    if (!known) continue;  // written since the last sync
    const uint64_t found = blockSum(room.data() + (at - begin), std::min(kBlockBytes, end - at));
    if (auto same = compare(*object, at / kBlockBytes, found, *known); !same) co_return same;
  }
  co_return Done{};
}

// The lock keeps the descriptor open.
Task<Eviction> ObjectStore::evictPages(ObjectId id) {
  const Pin object(*this, stateOf(id));
  if (auto status = co_await ensureLoaded(*object); !status) co_return Eviction::kUncertain;
  const auto hold = co_await object->locks.take(RangeLocks::Mode::kRead, {});
  if (object->missing()) co_return Eviction::kUncertain;
  const std::function<int()> drop = [file = object->fd, sizeBytes = object->sizeBytes] {
    return static_cast<int>(evictFromCache(file, sizeBytes));
  };
  const int outcome = co_await disk_->call(drop);
  co_return static_cast<Eviction>(outcome);
}

}  // namespace trainfs::oss
