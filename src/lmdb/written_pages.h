// Finds the pages that an LMDB commit has written and replaced. LMDB writes only to pages that were
// free, so this keeps one bit for each page. Belongs to the writer.
#pragma once

#include <lmdb.h>

#include <cstdint>
#include <functional>
#include <vector>

#include "lmdb/checked_pages.h"

namespace trainfs {

// Throws CorruptPage.
class WrittenPages {
 public:
  explicit WrittenPages(CheckedPages& pages) : pages_(pages) {}

  // Before a transaction: verifies the ends of the free list, which LMDB is about to use.
  void prepare(const LmdbMeta& last);
  // Verifies each page that the commit has replaced, so that no damage moves to a page with a new
  // checksum. Then records the checksums of the new pages. `txn` reads the commit.
  // `last` is the commit before it. Returns the pages that the commit has freed.
  std::vector<uint64_t> recordCommit(MDB_txn* txn, const LmdbMeta& meta, const LmdbMeta& last);
  // Reads the whole free list, in no particular order.
  std::vector<uint64_t> listFree(const LmdbMeta& last);
  // The number of pages that the transactions before `pinned` have freed.
  uint64_t countReusable(const LmdbMeta& last, uint64_t pinned);

 private:
  uint64_t digestBelowFree(const LmdbMeta& meta, const std::function<void(uint64_t)>& visitFree);

  CheckedPages& pages_;
  std::vector<bool> isFree_;  // empty until the first transaction
};

}  // namespace trainfs
