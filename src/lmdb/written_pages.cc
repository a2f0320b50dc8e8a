#include "lmdb/written_pages.h"

#include <xxhash.h>

#include <string>
#include <utility>

#include "trainfs/base/codec.h"

namespace trainfs {
namespace {

constexpr size_t kFreeListHeadBytes = 65'536;  // names more pages than a usual commit takes

// A record of the free list has a transaction as its key. Its value is a count and that many pages.
std::vector<uint64_t> pagesOfFreeRecord(std::string_view value, const LmdbMeta& meta) {
  Reader reader(value);
  std::vector<uint64_t> pages;
  for (auto left = reader.get<uint64_t>(); left > 0; --left) {
    pages.push_back(reader.get<uint64_t>());
    if (!reader.ok() || pages.back() > meta.lastPage)
      throw CorruptPage(meta.tables[0].root, "leads to an invalid list of free pages");
  }
  return pages;
}

std::vector<uint64_t> pagesFreedBy(MDB_txn* txn, const LmdbMeta& meta) {
  MDB_cursor* cursor = nullptr;
  MDB_val key{}, value{};
  int code = mdb_cursor_open(txn, static_cast<MDB_dbi>(LmdbTable::kFreeList), &cursor);
  if (code == 0) code = mdb_cursor_get(cursor, &key, &value, MDB_LAST);
  mdb_cursor_close(cursor);
  if (code == MDB_NOTFOUND) return {};
  if (code != 0) throw CorruptPage(meta.tables[0].root, "cannot be read");
  if (Reader({static_cast<char*>(key.mv_data), key.mv_size}).get<uint64_t>() != meta.transaction)
    return {};
  return pagesOfFreeRecord({static_cast<char*>(value.mv_data), value.mv_size}, meta);
}

// The sum of these stands for a set of pages.
uint64_t digestOfPageNumber(uint64_t page) {
  return XXH3_64bits(&page, sizeof page);
}

}  // namespace

std::vector<uint64_t> WrittenPages::listFree(const LmdbMeta& last) {
  std::vector<uint64_t> pages;
  pages_.tree(last, LmdbTable::kFreeList, PageAccess::kScrub).scan("", "", [&](auto, auto value) {
    for (const uint64_t page : pagesOfFreeRecord(value, last)) pages.push_back(page);
    return true;
  });
  return pages;
}

void WrittenPages::prepare(const LmdbMeta& last) {
  if (isFree_.empty()) {
    std::vector<bool> isFree(last.lastPage + 1);
    for (const uint64_t page : listFree(last)) isFree[page] = true;
    isFree_ = std::move(isFree);
  }
  const LmdbTree list = pages_.tree(last, LmdbTable::kFreeList, PageAccess::kFromDisk);
  size_t bytes = 0;
  list.scan("", "", [&](auto, auto value) { return (bytes += value.size()) < kFreeListHeadBytes; });
  list.get(std::string(sizeof(uint64_t), '\xff'));
}

// Descends from the roots through the pages that are marked as free, and calls `visitFree` for
// each. Returns the digest of the pages at which it stops.
uint64_t WrittenPages::digestBelowFree(const LmdbMeta& meta,
                                       const std::function<void(uint64_t)>& visitFree) {
  uint64_t digest = 0;
  for (const auto table : {LmdbTable::kFreeList, LmdbTable::kRecords})
    pages_.tree(meta, table, PageAccess::kUnverified).visitPages([&](uint64_t page) {
      if (!isFree_[page]) {
        digest += digestOfPageNumber(page);
        return false;
      }
      visitFree(page);
      return true;
    });
  return digest;
}

// LMDB frees the page that a header names. So if it has replaced a page that has the contents of
// another, that page is not among the freed ones. The commit must therefore keep all the others.
std::vector<uint64_t> WrittenPages::recordCommit(MDB_txn* txn, const LmdbMeta& meta,
                                                 const LmdbMeta& last) {
  isFree_.resize(meta.lastPage + 1, true);
  auto freed = pagesFreedBy(txn, meta);
  for (const uint64_t page : freed)
    if (!isFree_[page]) pages_.verify(page, PageAccess::kFromDisk);
  std::vector<uint64_t> written;
  const uint64_t digestOfKept = digestBelowFree(meta, [&](uint64_t page) {
    isFree_[page] = false;
    written.push_back(page);
  });
  for (const uint64_t page : freed) isFree_[page] = true;
  size_t unvisited = freed.size();
  const uint64_t digestOfUnfreed = digestBelowFree(last, [&](uint64_t page) {
    if (unvisited-- == 0) throw CorruptPage(page, "is both in use and free");
  });
  if (digestOfUnfreed != digestOfKept)
    throw CorruptPage(last.tables[1].root, "leads to a page that has the contents of another");
  forEachRunOfPages(std::move(written),
                    [&](uint64_t first, uint64_t count) { pages_.recordWritten(first, count); });
  return freed;
}

uint64_t WrittenPages::countReusable(const LmdbMeta& last, uint64_t pinned) {
  uint64_t count = 0;
  pages_.tree(last, LmdbTable::kFreeList, PageAccess::kFromDisk)
      .scan("", "", [&](std::string_view key, std::string_view value) {
        if (Reader(key).get<uint64_t>() >= pinned) return false;
        count += Reader(value).get<uint64_t>();
        return true;
      });
  return count;
}

}  // namespace trainfs
