#include "mds/state/store/map_size.h"

#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <algorithm>

#include "mds/state/store/lmdb_store.h"

namespace trainfs::mds {
namespace {

constexpr uint64_t kMapStepBytes = 16 * kMiB;
constexpr uint64_t kUsualMapBytesMax = 16 * kTiB;  // the largest file on ext4
// For the heap, a copy of a store that is being received, and the scratch stores of long readers.
constexpr size_t kSpareMapShares = 5;

// The system calls bypass sanitizers, which would set up shadow memory for the range.
bool canMapAddresses(uint64_t bytes) {
  const auto address = syscall(SYS_mmap, nullptr, bytes, uint64_t{PROT_NONE},
                               uint64_t{MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE}, -1L, 0L);
  if (address == -1) return false;
  syscall(SYS_munmap, address, bytes);
  return true;
}

}  // namespace

uint64_t freeAddressBytes(uint64_t mostBytes) {
  uint64_t fits = 0;
  for (uint64_t fails = mostBytes / kMapStepBytes + 1; fails - fits > 1;) {
    const uint64_t steps = fits + (fails - fits) / 2;
    (canMapAddresses(steps * kMapStepBytes) ? fits : fails) = steps;
  }
  return fits * kMapStepBytes;
}

uint64_t automaticMapBytes(uint64_t addressBytes, size_t stores, uint64_t fileBytes) {
  const uint64_t share = std::min(addressBytes / (stores + kSpareMapShares), kUsualMapBytesMax);
  const uint64_t doubled = std::min(2 * fileBytes, addressBytes / (stores + 1));
  return std::max({share, doubled, kMapStepBytes}) / kMapStepBytes * kMapStepBytes;
}

}  // namespace trainfs::mds
