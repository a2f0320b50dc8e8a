// Reads the pages of an LMDB environment, and verifies each against its checksum before its use.
// Knows which of them are in the page cache. Any thread.
#pragma once

#include <lmdb.h>

#include <atomic>
#include <cstdint>
#include <vector>

#include "lmdb/lmdb_tree.h"
#include "lmdb/page_checksums.h"
#include "process/lmdb_pages.h"

namespace trainfs {

enum class LmdbTable : uint8_t { kFreeList, kRecords };  // as LMDB numbers them

enum class PageAccess : uint8_t {
  kInMemory,  // throws NotInMemory instead of waiting for the disk
  kFromDisk,
  kScrub,       // verifies recent pages again, and records the checksums that are missing
  kUnverified,  // for the pages that a commit has just written
};

// Throws CorruptPage, and so do its trees.
class CheckedPages {
 public:
  CheckedPages(size_t pageBytes, PageChecksums& checksums);

  // Before the first tree of each commit is read. `txn` reads that commit.
  void findMap(MDB_txn* txn, const LmdbMeta& meta);
  // In place of findMap(), for a file that the caller has mapped.
  void useMap(const char* map) { map_ = map; }
  // False if the system does not reveal what is in memory.
  bool knowsMemory() const { return knowsMemory_; }

  // Valid while a read transaction keeps that commit.
  LmdbTree tree(const LmdbMeta& meta, LmdbTable table, PageAccess access);
  // False: it is not in memory.
  bool verify(uint64_t page, PageAccess access);
  void recordWritten(uint64_t firstPage, uint64_t count);

 private:
  const size_t pageBytes_;
  const size_t systemPageBytes_;
  PageChecksums& checksums_;
  std::atomic<const char*> map_ = nullptr;
  std::atomic<bool> knowsMemory_ = false;
  // The pages that were verified in memory, each with the period in which it was. This saves most
  // system calls and hashes. The kernel rarely evicts a page within a period of its last use.
  std::vector<std::atomic<uint64_t>> seen_;
};

}  // namespace trainfs
