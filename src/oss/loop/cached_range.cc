#include "oss/loop/cached_range.h"

#include <sys/mman.h>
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

}  // namespace trainfs::oss
