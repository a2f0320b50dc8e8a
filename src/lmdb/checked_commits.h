// Shows each commit of an LMDB environment to readers once its pages have their checksums.
// Any thread may read; the other calls are the writer's. docs/design/damaged-replicas.md.
#pragma once

#include <lmdb.h>

#include <cstdint>
#include <memory>
#include <stdexcept>
#include <string>
#include <string_view>
#include <vector>

#include "lmdb/checked_pages.h"
#include "lmdb/written_pages.h"
#include "trainfs/base/mutex.h"

namespace trainfs {

struct LmdbError final : std::runtime_error {
  LmdbError(int code, const char* step)
      : std::runtime_error(std::string(step) + ": " + mdb_strerror(code)), code(code), step(step) {}
  int code;  // of LMDB, or an errno
  const char* step;
};
void requireLmdb(int code, const char* step);

// A meta page without its page header.
std::string_view contentOfMeta(const LmdbMeta& meta);
CommitId idOfMeta(std::string_view content);

// LMDB reuses none of its pages while this exists. All its readers share one read transaction.
struct LmdbCommit {
  std::unique_ptr<MDB_txn, void (*)(MDB_txn*)> reader{nullptr, mdb_txn_abort};
  LmdbMeta meta{};

  CommitId id() const { return idOfMeta(contentOfMeta(meta)); }
};

// Throws CorruptPage and LmdbError. Destroy it, and its commits, before the environment.
class CheckedCommits {
 public:
  // The environment has MDB_NOTLS.
  explicit CheckedCommits(MDB_env* environment);
  // Before the first tree is read. Open checksums() first.
  void findMap();

  PageChecksums& checksums() { return checksums_; }
  CheckedPages& pages() { return pages_; }
  WrittenPages& written() { return written_; }
  size_t pageBytes() const { return pageBytes_; }
  std::shared_ptr<const LmdbCommit> newest() const;

  // Verifies what LMDB uses in every write transaction, after this one has begun.
  void prepare(MDB_txn* writing);
  // After a commit. Returns the pages that it has freed.
  std::vector<uint64_t> publish();

 private:
  LmdbMeta readMeta(uint64_t transaction) const;
  std::shared_ptr<const LmdbCommit> readNewest() const;

  MDB_env* const environment_;
  const size_t pageBytes_;
  PageChecksums checksums_;
  CheckedPages pages_{pageBytes_, checksums_};
  WrittenPages written_{pages_};
  mutable Mutex mutex_;
  std::shared_ptr<const LmdbCommit> newest_ GUARDED_BY(mutex_);
};

}  // namespace trainfs
