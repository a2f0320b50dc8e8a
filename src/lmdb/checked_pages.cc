#include "lmdb/checked_pages.h"

#include <sys/mman.h>
#include <unistd.h>

#include <cerrno>
#include <ctime>
#include <string>

namespace trainfs {
namespace {

constexpr size_t kSeenPagesMax = 16'384;
constexpr uint64_t kSeenPeriodsPerSecond = 10, kSeenPeriodBits = 24;
constexpr const char* kWrongPageChecksum = "does not match its checksum";
constexpr const char* kUnreadablePage = "cannot be read";

uint64_t seenNow(uint64_t page) {
  timespec now{};
  clock_gettime(CLOCK_MONOTONIC_COARSE, &now);
  const uint64_t periods =
      now.tv_sec * kSeenPeriodsPerSecond + now.tv_nsec / (1'000'000'000 / kSeenPeriodsPerSecond);
  return (page + 1) << kSeenPeriodBits | periods % (uint64_t{1} << kSeenPeriodBits);
}

}  // namespace

CheckedPages::CheckedPages(size_t pageBytes, PageChecksums& checksums)
    : pageBytes_(pageBytes),
      systemPageBytes_(sysconf(_SC_PAGESIZE)),
      checksums_(checksums),
      seen_(kSeenPagesMax) {}

// LMDB does not reveal the address of its map, but it returns the address of the first key. The
// pages on the way there are verified before LMDB follows them.
void CheckedPages::findMap(MDB_txn* txn, const LmdbMeta& meta) {
  const MDB_dbi table = meta.tables[1].root != LmdbTree::kNoRoot ? 1 : 0;
  const uint64_t root = meta.tables[table].root;
  if (map_ != nullptr || root == LmdbTree::kNoRoot) return;
  int fd = -1;
  mdb_env_get_fd(mdb_txn_env(txn), &fd);
  const uint64_t offset = LmdbTree::offsetOfFirstKey(root, [&](uint64_t page) {
    std::string content(pageBytes_, '\0');
    const auto at = static_cast<off_t>(page * pageBytes_);
    if (pread(fd, content.data(), pageBytes_, at) != std::ssize(content))
      throw CorruptPage(page, kUnreadablePage);
    if (checksums_.check(page, content, true) == PageChecksums::Verdict::kWrong)
      throw CorruptPage(page, kWrongPageChecksum);
    return content;
  });
  MDB_cursor* cursor = nullptr;
  MDB_val key{};
  int code = mdb_cursor_open(txn, table, &cursor);
  if (code == 0) code = mdb_cursor_get(cursor, &key, nullptr, MDB_FIRST);
  mdb_cursor_close(cursor);
  if (code != 0) throw CorruptPage(root, kUnreadablePage);
  char* map = static_cast<char*>(key.mv_data) - offset;
  unsigned char state = 0;
  knowsMemory_ = pageBytes_ <= systemPageBytes_ && mincore(map, 1, &state) == 0;
  map_ = map;
}

LmdbTree CheckedPages::tree(const LmdbMeta& meta, LmdbTable table, PageAccess access) {
  const char* map = map_;
  return {{map, map == nullptr ? 0 : (meta.lastPage + 1) * pageBytes_},
          pageBytes_,
          meta.tables[static_cast<size_t>(table)].root,
          [this, access](uint64_t page) { return verify(page, access); }};
}

bool CheckedPages::verify(uint64_t page, PageAccess access) {
  if (access == PageAccess::kUnverified) return true;
  auto& seen = seen_[page % kSeenPagesMax];
  if (access != PageAccess::kScrub && seen.load(std::memory_order_relaxed) == seenNow(page))
    return true;
  const std::string_view content(map_ + page * pageBytes_, pageBytes_);
  char* aligned = const_cast<char*>(content.data()) - page * pageBytes_ % systemPageBytes_;
  const bool mayWait = access != PageAccess::kInMemory || !knowsMemory_;
  unsigned char state = 0;
  if (!mayWait && (mincore(aligned, 1, &state) != 0 || (state & 1) == 0)) return false;
  // A plain access to a bad sector would end the process with SIGBUS.
  if (mayWait && madvise(aligned, pageBytes_, MADV_POPULATE_READ) != 0 && errno == EFAULT)
    throw CorruptPage(page, kUnreadablePage);
  const auto verdict = checksums_.check(page, content, mayWait);
  if (verdict == PageChecksums::Verdict::kWrong) {
    seen.store(0, std::memory_order_relaxed);
    throw CorruptPage(page, kWrongPageChecksum);
  }
  if (verdict == PageChecksums::Verdict::kUnknown && access == PageAccess::kScrub)
    checksums_.record(page, content, pageBytes_);
  seen.store(seenNow(page), std::memory_order_relaxed);
  return true;
}

void CheckedPages::recordWritten(uint64_t firstPage, uint64_t count) {
  checksums_.record(firstPage, {map_ + firstPage * pageBytes_, count * pageBytes_}, pageBytes_);
  for (uint64_t page = firstPage; page < firstPage + count; ++page)
    seen_[page % kSeenPagesMax].store(seenNow(page), std::memory_order_relaxed);
}

}  // namespace trainfs
