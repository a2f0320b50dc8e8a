#include "lmdb/checked_commits.h"

#include <unistd.h>
#include <xxhash.h>

#include <cerrno>
#include <cstddef>

#include "trainfs/base/codec.h"

namespace trainfs {
namespace {

constexpr size_t kMetaContentOffset = offsetof(LmdbMeta, magic);
constexpr const char* kUnexpectedMeta = "is not the expected meta page";

size_t pageBytesOf(MDB_env* environment) {
  MDB_stat stat{};
  requireLmdb(mdb_env_stat(environment, &stat), "get the page size");
  return stat.ms_psize;
}

}  // namespace

void requireLmdb(int code, const char* step) {
  if (code != MDB_SUCCESS) throw LmdbError(code, step);
}

std::string_view contentOfMeta(const LmdbMeta& meta) {
  return {reinterpret_cast<const char*>(&meta) + kMetaContentOffset,
          sizeof meta - kMetaContentOffset};
}

CommitId idOfMeta(std::string_view content) {
  Reader transaction(content.substr(offsetof(LmdbMeta, transaction) - kMetaContentOffset));
  return {transaction.get<uint64_t>(), XXH3_64bits(content.data(), content.size())};
}

CheckedCommits::CheckedCommits(MDB_env* environment)
    : environment_(environment), pageBytes_(pageBytesOf(environment)), newest_(readNewest()) {}

void CheckedCommits::findMap() {
  const auto commit = newest();
  pages_.findMap(commit->reader.get(), commit->meta);
}

std::shared_ptr<const LmdbCommit> CheckedCommits::newest() const {
  const MutexLock lock(mutex_);
  return newest_;
}

// Transaction n writes page n % 2.
LmdbMeta CheckedCommits::readMeta(uint64_t transaction) const {
  int fd = -1;
  requireLmdb(mdb_env_get_fd(environment_, &fd), "read a meta page");
  LmdbMeta meta{};
  if (pread(fd, &meta, sizeof meta, static_cast<off_t>(transaction % 2 * pageBytes_)) < 0)
    throw LmdbError(errno, "read a meta page");
  if (meta.magic != kLmdbMagic || meta.version != 1 || meta.transaction != transaction)
    throw CorruptPage(transaction % 2, kUnexpectedMeta);
  return meta;
}

std::shared_ptr<const LmdbCommit> CheckedCommits::readNewest() const {
  auto commit = std::make_shared<LmdbCommit>();
  MDB_txn* reader = nullptr;
  requireLmdb(mdb_txn_begin(environment_, nullptr, MDB_RDONLY, &reader), "take a snapshot");
  commit->reader.reset(reader);
  commit->meta = readMeta(mdb_txn_id(reader));
  return commit;
}

void CheckedCommits::prepare(MDB_txn* writing) {
  const auto base = newest();
  const uint64_t last = mdb_txn_id(writing) - 1;
  if (contentOfMeta(readMeta(last)) != contentOfMeta(base->meta))
    throw CorruptPage(last % 2, kUnexpectedMeta);
  written_.prepare(base->meta);
}

std::vector<uint64_t> CheckedCommits::publish() {
  auto commit = readNewest();
  if (commit->meta.transaction == newest()->meta.transaction) return {};  // nothing has changed
  pages_.findMap(commit->reader.get(), commit->meta);
  auto freed = written_.recordCommit(commit->reader.get(), commit->meta, newest()->meta);
  const MutexLock lock(mutex_);
  newest_.swap(commit);
  return freed;
}

}  // namespace trainfs
