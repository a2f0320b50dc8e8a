#include "oss/store/index/index_database.h"

#include <algorithm>
#include <cerrno>
#include <utility>

#include "base/file_extents.h"
#include "base/map_size.h"
#include "oss/store/index/index_file.h"
#include "process/lmdb_file.h"
#include "trainfs/types.h"

namespace trainfs::oss {
namespace {

constexpr unsigned kIndexSnapshotsMax = 126;
constexpr auto kIndexTable = static_cast<MDB_dbi>(LmdbTable::kRecords);
// Kept free for the index, so that it can record deletions on a full disk.
constexpr uint64_t kIndexReserveBytes = 8 * kMiB;
// With these, the free list usually fits in one page. Every commit rewrites both its ends.
constexpr uint64_t kCheckpointFreedPages = 256, kCheckpointCommits = 48;

MDB_val lmdbValue(std::string_view bytes) {
  return {bytes.size(), const_cast<char*>(bytes.empty() ? "" : &bytes.front())};
}

std::string_view viewOf(const MDB_val& value) {
  return {static_cast<const char*>(value.mv_data), value.mv_size};
}

}  // namespace

IndexDatabase::Environment IndexDatabase::open(const std::string& directory, uint64_t mapBytes) {
  MDB_env* created = nullptr;
  requireLmdb(mdb_env_create(&created), "create");
  Environment environment(created, mdb_env_close);
  nameAssertions(created);
  requireLmdb(mdb_env_set_mapsize(created, mapBytes), "map size");
  requireLmdb(mdb_env_set_maxreaders(created, kIndexSnapshotsMax), "readers");
  const int opened = mdb_env_open(created, directory.c_str(), MDB_NOTLS | MDB_NORDAHEAD, 0600);
  if (auto wrong = opened == ENOMEM ? checkAddressSpace(directory, mapBytes) : ""; !wrong.empty())
    throw std::runtime_error("object index " + directory + ": " + wrong);
  requireLmdb(opened, "open");
  detachLockTable(directory);
  // A killed server may not have flushed its last commit, which the checksums are about to name.
  requireLmdb(mdb_env_sync(created, 1), "sync");
  MDB_txn* txn = nullptr;
  requireLmdb(mdb_txn_begin(created, nullptr, MDB_RDONLY, &txn), "open table");
  MDB_dbi table = 0;
  const int code = mdb_dbi_open(txn, nullptr, 0, &table);  // this sets the order of its keys
  mdb_txn_abort(txn);
  requireLmdb(code, "open table");
  return environment;
}

IndexDatabase::IndexDatabase(const std::string& directory, uint64_t mapBytes,
                             bool hasCurrentChecksums)
    : environment_(open(directory, mapBytes)), commits_(environment_.get()) {
  commits_.checksums().open(directory, hasCurrentChecksums);
  commits_.findMap();
  keepReserve();
  freed_ = commits_.written().listFree(commits_.newest()->meta);
  checkpoint();
}

IndexDatabase::Snapshot IndexDatabase::snapshot(PageAccess access) {
  auto commit = commits_.newest();
  auto tree = commits_.pages().tree(commit->meta, LmdbTable::kRecords, access);
  return {std::move(commit), std::move(tree)};
}

uint64_t IndexDatabase::mapBytes() const {
  MDB_envinfo info{};
  mdb_env_info(environment_.get(), &info);
  return info.me_mapsize;
}

std::optional<std::string> IndexDatabase::scrub(const std::string& from, size_t bytes) {
  const std::scoped_lock lock(scrubbing_);
  std::optional<std::string> next;
  snapshot(PageAccess::kScrub).tree.scan(from, "", [&](auto key, auto value) {
    bytes -= std::min(bytes, key.size() + value.size());
    if (bytes == 0) next = std::string(key) + '\0';
    return bytes > 0;
  });
  return next;
}

// The file system gives the pages that LMDB will write next before data takes them.
void IndexDatabase::keepReserve() {
  const uint64_t used = (commits_.newest()->meta.lastPage + 1) * commits_.pageBytes();
  if (used + kIndexReserveBytes <= reservedEnd_) return;
  const uint64_t end = used + 2 * kIndexReserveBytes;
  commits_.checksums().reserve(end / commits_.pageBytes());
  int fd = -1;
  mdb_env_get_fd(environment_.get(), &fd);
  // If this fails, an index that grows gets ENOSPC itself.
  reservedEnd_ =
      preallocate(fd, reservedEnd_, end) == 0 ? end : allocatedUpTo(fd, reservedEnd_, end);
}

void IndexDatabase::checkpointIfDue() {
  if (freed_.size() >= kCheckpointFreedPages ||
      lastTransaction() >= checkpoint_->meta.transaction + kCheckpointCommits ||
      commits_.checksums().header().checkpoint.hash == 0)
    checkpoint();
}

// A commit does not wait for its checksums to be durable. Instead a page durably has none before
// LMDB can reuse it, so a power cut leaves each checksum either right or absent.
bool IndexDatabase::checkpoint() {
  const std::unique_lock lock(scrubbing_, std::try_to_lock);
  auto newest = commits_.newest();
  if (!lock || isBroken_ || newest == checkpoint_) return false;
  const CommitId freed = idOfFreedPages(
      commits_.pages().tree(newest->meta, LmdbTable::kFreeList, PageAccess::kFromDisk),
      newest->meta.transaction);
  commits_.checksums().erase(std::exchange(freed_, {}));
  commits_.checksums().flush({freed, newest->id()});
  checkpoint_ = std::move(newest);
  return true;
}

void IndexDatabase::publish() {
  PageChecksums& checksums = commits_.checksums();
  isBroken_ = true;
  try {
    for (const uint64_t page : commits_.publish()) freed_.push_back(page);
  } catch (const CorruptPage&) {
    // LMDB may have copied the damage to new pages. No meta page has this ID, so the rebuild uses
    // the commit before.
    checksums.flush({checksums.header().checkpoint, {.transaction = lastTransaction() + 1}});
    throw;
  }
  isBroken_ = false;
  checksums.setHeader({checksums.header().checkpoint, commits_.newest()->id()});
  keepReserve();
}

// LMDB follows whatever a page says. So each call first verifies its pages in the last commit.
IndexTransaction::IndexTransaction(IndexDatabase& database)
    : database_(database), base_(database.snapshot()) {
  if (database.isBroken_) throw LmdbError(MDB_PANIC, "begin");
  MDB_txn* begun = nullptr;
  requireLmdb(mdb_txn_begin(database.environment_.get(), nullptr, 0, &begun), "begin");
  txn_.reset(begun);
  database.commits_.prepare(begun);
}

std::optional<std::string_view> IndexTransaction::get(std::string_view key) {
  base_.tree.get(key);
  MDB_val wanted = lmdbValue(key), value{};
  const int code = mdb_get(txn_.get(), kIndexTable, &wanted, &value);
  if (code == MDB_NOTFOUND) return std::nullopt;
  requireLmdb(code, "read");
  return viewOf(value);
}

void IndexTransaction::put(std::string_view key, std::string_view value) {
  base_.tree.get(key);
  MDB_val changed = lmdbValue(key), bytes = lmdbValue(value);
  requireLmdb(mdb_put(txn_.get(), kIndexTable, &changed, &bytes, 0), "change");
}

void IndexTransaction::erase(std::string_view key) {
  if (!get(key)) return;
  base_.tree.touchForErase(key);
  MDB_val erased = lmdbValue(key);
  requireLmdb(mdb_del(txn_.get(), kIndexTable, &erased, nullptr), "change");
}

void IndexTransaction::erase(const LmdbTree::KeyRange& keys) {
  base_.tree.scanKeys(keys.first, "", [&](std::string_view key) { return keys.contains(key); });
  MDB_cursor* cursor = nullptr;
  requireLmdb(mdb_cursor_open(txn_.get(), kIndexTable, &cursor), "list");
  std::vector<std::string> found;
  MDB_val key = lmdbValue(keys.first);
  int code = mdb_cursor_get(cursor, &key, nullptr, keys.first.empty() ? MDB_FIRST : MDB_SET_RANGE);
  for (; code == MDB_SUCCESS && keys.contains(viewOf(key));
       code = mdb_cursor_get(cursor, &key, nullptr, MDB_NEXT))
    found.emplace_back(viewOf(key));
  mdb_cursor_close(cursor);
  if (code != MDB_NOTFOUND) requireLmdb(code, "list");
  for (const auto& each : found) erase(each);
}

void IndexTransaction::commit() {
  requireLmdb(commitLmdb(txn_.release()), "commit");
  database_.publish();
}

}  // namespace trainfs::oss
