#include "base/file_extents.h"

#include <fcntl.h>
#include <linux/fiemap.h>
#include <linux/fs.h>
#include <linux/magic.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <sys/vfs.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstddef>
#include <limits>
#include <new>
#include <optional>
#include <span>

#include "trainfs/types.h"

namespace trainfs {

namespace {

struct DiskExtent {
  uint64_t from = 0, end = 0;
  bool delayed = false;  // reserved in memory only: XFS can take such space back
};

// Calls `visit` for each extent in [from, end), clipped to that range, until it returns false.
// Returns false if the file system cannot report extents.
template <typename Visit>
bool visitDiskExtents(int fd, uint64_t from, uint64_t end, Visit visit) {
  constexpr uint32_t kBatch = 32;
  alignas(fiemap) std::array<std::byte, sizeof(fiemap) + (kBatch * sizeof(fiemap_extent))> memory{};
  while (from < end) {
    auto* map = new (memory.data()) fiemap{};
    map->fm_start = from;
    map->fm_length = end - from;
    map->fm_extent_count = kBatch;
    if (ioctl(fd, FS_IOC_FIEMAP, map) != 0) return false;
    for (const fiemap_extent& found : std::span(&map->fm_extents[0], map->fm_mapped_extents)) {
      const DiskExtent extent{.from = std::max<uint64_t>(from, found.fe_logical),
                              .end = std::min<uint64_t>(end, found.fe_logical + found.fe_length),
                              .delayed = (found.fe_flags & FIEMAP_EXTENT_DELALLOC) != 0};
      if (extent.from >= extent.end || !visit(extent)) return true;
      from = extent.end;
    }
    if (map->fm_mapped_extents < kBatch) break;
  }
  return true;
}

// The first part of [from, end) that is not allocated; it starts at `end` if there is none.
std::optional<DiskExtent> firstUnallocated(int fd, uint64_t from, uint64_t end) {
  DiskExtent hole{.from = from, .end = end};
  const bool known = visitDiskExtents(fd, from, end, [&](const DiskExtent& extent) {
    if (extent.delayed) return true;
    if (extent.from > hole.from) {
      hole.end = extent.from;
      return false;
    }
    hole.from = extent.end;
    return true;
  });
  return known ? std::optional(hole) : std::nullopt;
}

int allocateKeepingSize(int fd, uint64_t from, uint64_t end) {
  const int result =
      fallocate(fd, FALLOC_FL_KEEP_SIZE, static_cast<off_t>(from), static_cast<off_t>(end - from));
  return result == 0 ? 0 : errno;
}

}  // namespace

int preallocate(int fd, uint64_t from, uint64_t end) {
  // This comes first even if the range is allocated: it tells XFS not to trim the range on close.
  const int error = allocateKeepingSize(fd, from, end);
  if (error != ENOSPC && error != EDQUOT) return error;
  while (from < end) {
    const auto hole = firstUnallocated(fd, from, end);
    if (!hole) return error;
    if (hole->from == end) break;
    if (const int failure = allocateKeepingSize(fd, hole->from, hole->end)) return failure;
    from = hole->end;
  }
  return 0;
}

uint64_t allocatedUpTo(int fd, uint64_t from, uint64_t end) {
  const auto hole = firstUnallocated(fd, from, end);
  return hole ? hole->from : from;
}

bool preallocatesSpeculatively(const char* directory) {
  struct statfs status{};
  return statfs(directory, &status) == 0 && status.f_type == XFS_SUPER_MAGIC;
}

Result<uint64_t> bytesUsedWithinSize(int fd) {
  constexpr int kAttemptsMax = 3;
  constexpr uint64_t kStatBlockBytes = 512;
  struct stat before{};
  if (fstat(fd, &before) != 0) return Errno(errno);
  for (int attempt = 1;; ++attempt) {
    const uint64_t usedBytes = static_cast<uint64_t>(before.st_blocks) * kStatBlockBytes;
    const uint64_t sizeBytes = roundUpToAllocation(static_cast<uint64_t>(before.st_size));
    uint64_t beyondBytes = 0;
    const bool known = visitDiskExtents(fd, sizeBytes, std::numeric_limits<off_t>::max(),
                                        [&](const DiskExtent& extent) {
                                          beyondBytes += extent.end - extent.from;
                                          return true;
                                        });
    // The two numbers fit together only if no write or trim came between them.
    struct stat after{};
    if (fstat(fd, &after) != 0) return Errno(errno);
    const bool stable = after.st_blocks == before.st_blocks && after.st_size == before.st_size;
    if (known && stable && beyondBytes <= usedBytes) return usedBytes - beyondBytes;
    if (!known || attempt == kAttemptsMax) return std::min(usedBytes, sizeBytes);
    before = after;
  }
}

}  // namespace trainfs
