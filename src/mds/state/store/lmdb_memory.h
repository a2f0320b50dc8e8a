// Knows which pages of an LMDB environment are in the page cache, and reads a snapshot from those
// pages alone. Belongs to lmdb_store. Any thread.
#pragma once

#include <lmdb.h>

#include <atomic>
#include <cstdint>
#include <optional>
#include <vector>

#include "mds/state/store/lmdb_tree.h"

namespace trainfs::mds {

class LmdbMemory {
 public:
  // `inLeaf` points to a short value, which an open read transaction has returned.
  LmdbMemory(MDB_env* env, size_t pageBytes, const char* inLeaf);

  // False if the system does not reveal what is in memory.
  bool isUsable() const { return map_ != nullptr; }
  // A transaction begins by reading the meta pages.
  bool hasMetaPages() { return has(0) && has(1); }
  // The tree of a read transaction, valid until that ends. Nothing if a commit has followed its
  // beginning: the meta page that names its root may be overwritten then.
  std::optional<LmdbTree> treeOf(MDB_txn* txn);

 private:
  bool has(uint64_t page);

  const size_t pageBytes_;
  const size_t systemPageBytes_;
  const char* map_ = nullptr;
  // The pages that were found in memory, each with the period in which it was. This saves most
  // system calls. The kernel rarely evicts a page within a period of its last use, and then one
  // read waits for it.
  std::vector<std::atomic<uint64_t>> seen_;
};

}  // namespace trainfs::mds
