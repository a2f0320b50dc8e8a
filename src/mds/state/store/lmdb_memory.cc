#include "mds/state/store/lmdb_memory.h"

#include <sys/mman.h>
#include <unistd.h>

#include <cstring>
#include <ctime>

#include "process/lmdb_pages.h"

namespace trainfs::mds {
namespace {

constexpr size_t kSeenPagesMax = 16'384;
constexpr uint64_t kSeenPeriodsPerSecond = 10, kSeenPeriodBits = 24;

uint64_t seenPeriodNow() {
  timespec now{};
  clock_gettime(CLOCK_MONOTONIC_COARSE, &now);
  const uint64_t periods =
      now.tv_sec * kSeenPeriodsPerSecond + now.tv_nsec / (1'000'000'000 / kSeenPeriodsPerSecond);
  return periods % (uint64_t{1} << kSeenPeriodBits);
}

}  // namespace

// LMDB does not reveal the address of its map, but each page begins with its number.
LmdbMemory::LmdbMemory(MDB_env* env, size_t pageBytes, const char* inLeaf)
    : pageBytes_(pageBytes), systemPageBytes_(sysconf(_SC_PAGESIZE)), seen_(kSeenPagesMax) {
  if (pageBytes > systemPageBytes_) return;
  const char* page = inLeaf - reinterpret_cast<uintptr_t>(inLeaf) % pageBytes;
  uint64_t number = 0;
  std::memcpy(&number, page, sizeof number);
  MDB_envinfo info{};
  if (mdb_env_info(env, &info) != 0 || number > info.me_last_pgno) return;
  const char* map = page - number * pageBytes;
  unsigned char state = 0;
  if (mincore(const_cast<char*>(map), 1, &state) != 0) return;
  LmdbMeta meta{};
  std::memcpy(&meta, map, sizeof meta);
  if (meta.magic == kLmdbMagic && meta.pageNumber == 0) map_ = map;
}

bool LmdbMemory::has(uint64_t page) {
  const uint64_t entry = (page + 1) << kSeenPeriodBits | seenPeriodNow();
  auto& seen = seen_[page % kSeenPagesMax];
  if (seen.load(std::memory_order_relaxed) == entry) return true;
  const char* address = map_ + page * pageBytes_ / systemPageBytes_ * systemPageBytes_;
  unsigned char state = 0;
  if (mincore(const_cast<char*>(address), 1, &state) != 0 || (state & 1) == 0) return false;
  seen.store(entry, std::memory_order_relaxed);
  return true;
}

// Transaction n + 2 overwrites the meta page of n, and begins only after n + 1 has committed.
std::optional<LmdbTree> LmdbMemory::treeOf(MDB_txn* txn) {
  const uint64_t number = mdb_txn_id(txn);
  LmdbMeta meta{};
  std::memcpy(&meta, map_ + number % 2 * pageBytes_, sizeof meta);
  std::atomic_thread_fence(std::memory_order_acquire);
  MDB_envinfo info{};
  if (mdb_env_info(mdb_txn_env(txn), &info) != 0 || info.me_last_txnid != number)
    return std::nullopt;
  return std::optional<LmdbTree>(
      std::in_place, std::string_view(map_, (meta.lastPage + 1) * pageBytes_), pageBytes_,
      meta.tables[1].root, [this](uint64_t page) { return has(page); });
}

}  // namespace trainfs::mds
