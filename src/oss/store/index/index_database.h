// The LMDB environment of an object index. It verifies each page before its use, and every commit
// is durable. Any thread may read; one at a time writes. docs/design/damaged-osts.md.
#pragma once

#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "lmdb/checked_commits.h"

namespace trainfs::oss {

// Throws CorruptPage and LmdbError, and so do its snapshots and transactions.
class IndexDatabase {
 public:
  // Check an existing file with IndexFile first.
  IndexDatabase(const std::string& directory, uint64_t mapBytes, bool hasCurrentChecksums);

  // LMDB cannot reuse pages while one exists.
  struct Snapshot {
    std::shared_ptr<const LmdbCommit> commit;
    LmdbTree tree;
  };
  Snapshot snapshot(PageAccess access = PageAccess::kFromDisk);
  uint64_t lastTransaction() const { return commits_.newest()->meta.transaction; }
  uint64_t mapBytes() const;

  // Verifies about that many bytes of records, and gives checksums to pages that have none. Returns
  // the key at which to go on, or nothing at the end.
  std::optional<std::string> scrub(const std::string& from, size_t bytes);

  // A commit is durable although it has failed. Readers do not see it, and no other can follow.
  bool isBroken() const { return isBroken_; }

  // Between transactions. LMDB can reuse freed pages only after a checkpoint.
  void checkpointIfDue();
  // False: it has released no pages.
  bool checkpoint();

 private:
  friend class IndexTransaction;
  using Environment = std::unique_ptr<MDB_env, void (*)(MDB_env*)>;
  static Environment open(const std::string& directory, uint64_t mapBytes);
  void publish();
  void keepReserve();

  const Environment environment_;
  CheckedCommits commits_;
  std::shared_ptr<const LmdbCommit> checkpoint_;
  std::vector<uint64_t> freed_;  // since then
  // Keeps the scrub from recording the checksum of a page that a checkpoint has just released.
  std::mutex scrubbing_;
  uint64_t reservedEnd_ = 0;  // of the file
  bool isBroken_ = false;
};

// Without commit() it leaves no trace.
class IndexTransaction {
 public:
  explicit IndexTransaction(IndexDatabase& database);

  // Valid until the next change.
  std::optional<std::string_view> get(std::string_view key);
  void put(std::string_view key, std::string_view value);
  void erase(std::string_view key);  // it may be missing
  void erase(const LmdbTree::KeyRange& keys);
  void commit();

 private:
  IndexDatabase& database_;
  const IndexDatabase::Snapshot base_;
  std::unique_ptr<MDB_txn, void (*)(MDB_txn*)> txn_{nullptr, mdb_txn_abort};
};

}  // namespace trainfs::oss
