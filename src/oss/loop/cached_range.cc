#include "oss/loop/cached_range.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/vfs.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <vector>

#include "trainfs/base/logging.h"

namespace trainfs::oss {

// Not cachestat(2), which also counts pages that the disk has yet to fill.
bool isCached(int file, FileRange range) {
  static const uint64_t pageBytes = sysconf(_SC_PAGESIZE);
  uint64_t begin = range.offsetBytes / pageBytes * pageBytes, bytes = range.endBytes() - begin;
  void* mapping = mmap(nullptr, bytes, PROT_READ, MAP_SHARED, file, static_cast<off_t>(begin));
  if (mapping == MAP_FAILED) return false;
  std::vector<unsigned char> pages((bytes + pageBytes - 1) / pageBytes);
  bool told = mincore(mapping, bytes, pages.data()) == 0;
  static std::atomic_flag warned;
  if (!told && (errno == EPERM || errno == ENOSYS) && !warned.test_and_set())
    spdlog::warn(
        "mincore(2) is forbidden, so reads cannot use sendfile(2) and cost more CPU; "
        "allow it in the system call filter");
  munmap(mapping, bytes);
  return told && std::ranges::all_of(pages, [](unsigned char page) { return page & 1; });
}

// Only the listed file systems are known to cache nowhere else. ZFS, for example, does.
Eviction evictFromCache(int file, uint64_t sizeBytes) {
  constexpr uint64_t kSizeBytesMax = 64 * kGiB, kStepBytes = kGiB;
  static const uint64_t pageBytes = sysconf(_SC_PAGESIZE);
  struct statfs system{};
  if (fstatfs(file, &system) != 0) return Eviction::kUncertain;
  const auto type = static_cast<uint32_t>(system.f_type);
  if (type == TMPFS_MAGIC || type == RAMFS_MAGIC) return Eviction::kNoDevice;
  if (posix_fadvise(file, 0, 0, POSIX_FADV_DONTNEED) != 0) return Eviction::kUncertain;
  // The check costs as much for a hole as for data.
  struct stat attributes{};
  if (fstat(file, &attributes) != 0 ||
      sizeBytes > 2 * static_cast<uint64_t>(attributes.st_blocks) * 512 + kMiB)
    return Eviction::kUncertain;
  if (sizeBytes > kSizeBytesMax ||
      (type != EXT4_SUPER_MAGIC && type != XFS_SUPER_MAGIC && type != BTRFS_SUPER_MAGIC))
    return Eviction::kUncertain;
  uint64_t cachedBytes = 0;
  for (uint64_t at = 0; at < sizeBytes; at += kStepBytes) {
    const uint64_t bytes = std::min(kStepBytes, sizeBytes - at);
    void* mapping = mmap(nullptr, bytes, PROT_READ, MAP_SHARED, file, static_cast<off_t>(at));
    if (mapping == MAP_FAILED) return Eviction::kUncertain;
    std::vector<unsigned char> pages((bytes + pageBytes - 1) / pageBytes);
    const bool isKnown = mincore(mapping, bytes, pages.data()) == 0;
    munmap(mapping, bytes);
    if (!isKnown) return Eviction::kUncertain;
    for (const unsigned char page : pages) cachedBytes += (page & 1) * pageBytes;
  }
  // The kernel skips pages that it is working on.
  return cachedBytes <= sizeBytes / 100 ? Eviction::kDone : Eviction::kUncertain;
}

}  // namespace trainfs::oss
