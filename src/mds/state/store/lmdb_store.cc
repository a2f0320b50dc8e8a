#include "mds/state/store/lmdb_store.h"

#include <fcntl.h>
#include <kj/debug.h>
#include <lmdb.h>
#include <sys/file.h>
#include <unistd.h>

#include <cstring>
#include <mutex>
#include <set>

#include "base/map_size.h"
#include "lmdb/checked_commits.h"
#include "mds/base/durable_files.h"
#include "mds/state/model/keys.h"
#include "mds/state/model/records.h"
#include "mds/state/store/lmdb_room.h"
#include "process/lmdb_file.h"
#include "process/lmdb_pages.h"

namespace trainfs::mds {

namespace {
void check(int code, const LmdbStore::Environment& environment, const char* what);
}

struct LmdbStore::Environment {
  std::string directory;
  int lockFd = -1;
  std::string dataPath;
  MDB_env* env = nullptr;
  MDB_dbi dbi = 0;
  size_t pageBytes = 0;
  LmdbOptions options;
  std::unique_ptr<LmdbRoom> room;
  StoreDamage damage;
  std::unique_ptr<CheckedCommits> commits;
  std::mutex mutex;           // over what follows
  std::set<uint64_t> pinned;  // transactions

  // The checksums are durable for that state too when it returns.
  void prepareCheckpoint(const Pin& next) {
    auto& checksums = commits->checksums();
    checksums.flush({checksums.header().checkpoint, idOfMeta(next.meta())});
  }
  auto reportingDamage(const auto& read) {
    try {
      return read();
    } catch (const CorruptPage& page) {
      damage.fail(dataPath + ": " + page.what());
    } catch (const LmdbError& error) {
      check(error.code, *this, error.step);
      KJ_UNREACHABLE;
    }
  }

  ~Environment() {
    commits = nullptr;
    if (env != nullptr) mdb_env_close(env);
    if (lockFd >= 0) close(lockFd);
  }
};

namespace {

using Environment = LmdbStore::Environment;

// Full is a state that passes; everything else means that the store is done for.
void check(int code, const Environment& environment, const char* what) {
  if (code == 0) return;
  if (code == MDB_MAP_FULL || code == ENOSPC || code == EDQUOT)
    kj::throwFatalException(KJ_EXCEPTION(OVERLOADED, "the metadata store is full", what,
                                         environment.directory, mdb_strerror(code)));
  throw StoreBroken(KJ_EXCEPTION(FAILED, "the metadata store failed", what, environment.directory,
                                 mdb_strerror(code)));
}

MDB_val toVal(std::string_view bytes) {
  return {bytes.size(), const_cast<char*>(bytes.data())};  // LMDB only reads it
}

std::string_view toView(const MDB_val& value) {
  return {static_cast<const char*>(value.mv_data), value.mv_size};
}

class Snapshot final : public View {
 public:
  Snapshot(Environment& environment, PageAccess access)
      : environment_(environment), commit_(environment.commits->newest()),
        tree_(environment.commits->pages().tree(commit_->meta, LmdbTable::kRecords, access)) {}

  std::optional<std::string_view> get(std::string_view key) const override {
    return environment_.reportingDamage([&] { return tree_.get(key); });
  }
  void scan(std::string_view from, std::string_view prefix, const Visit& visit) const override {
    environment_.reportingDamage([&] { tree_.scan(from, prefix, visit); });
  }
  const LmdbMeta& meta() const { return commit_->meta; }
  const LmdbTree& tree() const { return tree_; }

 private:
  Environment& environment_;
  const std::shared_ptr<const LmdbCommit> commit_;
  const LmdbTree tree_;
};

// LMDB keeps two meta pages, the first two of its file, and the transaction of number n writes page
// n % 2. A page is a header of 16 bytes and this struct (MDB_meta of 0.9, in whose file format it
// is fixed); what changes in it lies within one sector.
namespace meta {
constexpr size_t kOffsetInPage = 16;
constexpr size_t kBytes = 136;
constexpr uint32_t kMagic = 0xbeefc0de, kVersion = 1;

template <typename T>
T field(std::string_view meta, size_t offset) {
  T value;
  KJ_REQUIRE(offset + sizeof value <= meta.size(),
             "a meta page of the metadata store is truncated");
  std::memcpy(&value, meta.data() + offset, sizeof value);
  return value;
}
bool sound(std::string_view meta) {
  return meta.size() == kBytes && field<uint32_t>(meta, 0) == kMagic &&
         field<uint32_t>(meta, 4) == kVersion;
}
uint64_t pageBytes(std::string_view meta) {
  return field<uint32_t>(meta, 24);
}
}  // namespace meta

class LmdbPin final : public Pin {
 public:
  explicit LmdbPin(Environment& environment)
      : environment_(environment), view_(environment, PageAccess::kFromDisk),
        meta_(contentOfMeta(view_.meta())) {
    std::lock_guard lock(environment_.mutex);
    environment_.pinned.insert(view_.meta().transaction);
  }
  ~LmdbPin() override {
    std::lock_guard lock(environment_.mutex);
    environment_.pinned.erase(view_.meta().transaction);
  }
  const View& view() const override { return view_; }
  const std::string& meta() const override { return meta_; }

 private:
  Environment& environment_;
  const Snapshot view_;
  const std::string meta_;
};

// LMDB follows whatever a page says. So each call first verifies its pages in the last commit.
class WriteTxn final : public Txn {
 public:
  explicit WriteTxn(Environment& environment)
      : environment_(environment), base_(std::in_place, environment, PageAccess::kFromDisk) {
    check(mdb_txn_begin(environment.env, nullptr, 0, &txn_), environment, "begin a transaction");
    KJ_ON_SCOPE_FAILURE(mdb_txn_abort(txn_));
    environment.reportingDamage([&] { environment.commits->prepare(txn_); });
  }
  ~WriteTxn() override {
    if (txn_ != nullptr) mdb_txn_abort(txn_);
  }

  std::optional<std::string_view> get(std::string_view key) const override {
    base_->get(key);
    auto keyVal = toVal(key);
    MDB_val value;
    int code = mdb_get(txn_, environment_.dbi, &keyVal, &value);
    if (code == MDB_NOTFOUND) return std::nullopt;
    check(code, environment_, "get");
    return toView(value);
  }
  // It verifies nothing. Only tools that fill a store call it; the MDS scans snapshots.
  void scan(std::string_view from, std::string_view prefix, const Visit& visit) const override {
    MDB_cursor* cursor = nullptr;
    check(mdb_cursor_open(txn_, environment_.dbi, &cursor), environment_, "open a cursor");
    KJ_DEFER(mdb_cursor_close(cursor));
    auto key = toVal(from);
    MDB_val value;
    // LMDB knows no empty key.
    int code = mdb_cursor_get(cursor, &key, &value, from.empty() ? MDB_FIRST : MDB_SET_RANGE);
    while (code == 0 && toView(key).starts_with(prefix) && visit(toView(key), toView(value)))
      code = mdb_cursor_get(cursor, &key, &value, MDB_NEXT);
    if (code != MDB_NOTFOUND) check(code, environment_, "scan");
  }

  void put(std::string_view key, std::string_view value) override {
    verifyForChange(key, /*erases=*/false);
    auto keyVal = toVal(key), valueVal = toVal(value);
    check(mdb_put(txn_, environment_.dbi, &keyVal, &valueVal, 0), environment_, "put");
  }
  void erase(std::string_view key) override {
    verifyForChange(key, /*erases=*/true);
    auto keyVal = toVal(key);
    int code = mdb_del(txn_, environment_.dbi, &keyVal, nullptr);
    if (code != MDB_NOTFOUND) check(code, environment_, "erase");
  }
  void commit() override {
    base_.reset();
    auto* txn = std::exchange(txn_, nullptr);  // gone, whatever comes out of it
    check(commitLmdb(txn), environment_, "commit");
    environment_.reportingDamage([&] { environment_.commits->publish(); });
  }

 private:
  // `shrinkage_` covers only one leaf, so it counts only while the keys ascend.
  void verifyForChange(std::string_view key, bool erases) {
    isAscending_ = isAscending_ && key > lastKey_;
    lastKey_ = key;
    environment_.reportingDamage([&] {
      base_->tree().touchForChange(key, erases, shrinkage_);
      if (erases && !isAscending_) base_->tree().touchForErase(key);
    });
  }

  Environment& environment_;
  std::optional<Snapshot> base_;  // until the commit
  MDB_txn* txn_ = nullptr;
  LmdbTree::Shrinkage shrinkage_;
  std::string lastKey_;
  bool isAscending_ = true;
};

// LMDB must never be open twice: its own locks would not notice within one process, and two servers
// on one target would hand out the same inode numbers. flock() conflicts between any two opens.
void lockDirectory(Environment& environment) {
  auto path = environment.directory + "/store.lock";
  KJ_SYSCALL(environment.lockFd = ::open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600), path);
  KJ_REQUIRE(flock(environment.lockFd, LOCK_EX | LOCK_NB) == 0,
             "the metadata store is in use by another server", environment.directory);
}

// Both pages become the checkpoint's, so that nothing of what was committed later is left to find.
void restoreMeta(const Environment& environment, std::string_view meta) {
  const auto& path = environment.dataPath;
  KJ_REQUIRE(meta::sound(meta), "the meta page in the checkpoint is invalid", path);
  int fd;
  KJ_SYSCALL(fd = ::open(path.c_str(), O_RDWR | O_CLOEXEC), path);
  KJ_DEFER(close(fd));
  for (uint64_t page : {0, 1})
    writeAt(fd, page * meta::pageBytes(meta) + meta::kOffsetInPage, meta, path);
  syncData(fd, path);
}

// LMDB maps the file and would end with SIGBUS where it is shorter than its meta page says.
void requireWhole(const Environment& environment) {
  const auto& path = environment.dataPath;
  int fd;
  KJ_SYSCALL(fd = ::open(path.c_str(), O_RDONLY | O_CLOEXEC), path);
  KJ_DEFER(close(fd));
  auto first = readAt(fd, meta::kOffsetInPage, meta::kBytes, path);
  REQUIRE_INTACT(meta::sound(first),
                 "the metadata store is corrupt: its first page is not an LMDB meta page", path);
  auto bytes = meta::pageBytes(first);
  auto second = readAt(fd, bytes + meta::kOffsetInPage, meta::kBytes, path);
  REQUIRE_INTACT(meta::sound(second),
                 "the metadata store is corrupt: its second page is not an LMDB meta page", path);
  const auto wrong = checkLmdbFile(environment.directory);
  REQUIRE_INTACT(!wrong.starts_with(path + ": truncated"), "the metadata store cannot be opened",
                 wrong);
  KJ_REQUIRE(wrong.empty(), "the metadata store cannot be opened", wrong);
}

void openEnvironment(Environment& environment, const LmdbOptions& options) {
  const auto& directory = environment.directory;
  check(mdb_env_create(&environment.env), environment, "create the environment");
  nameAssertions(environment.env);
  check(mdb_env_set_mapsize(environment.env, options.mapBytes), environment, "set the map size");
  check(mdb_env_set_maxreaders(environment.env, options.snapshotsMax), environment,
        "set the maximum number of readers");
  // NORDAHEAD: the store may be larger than memory, and its reads are not sequential.
  unsigned flags = MDB_NOTLS | MDB_NORDAHEAD | (options.syncedCommits ? 0 : MDB_NOSYNC);
  int code = mdb_env_open(environment.env, directory.c_str(), flags, 0600);
  if (auto wrong = code == ENOMEM ? checkAddressSpace(directory, options.mapBytes) : "";
      !wrong.empty())
    KJ_FAIL_REQUIRE("the metadata store cannot be opened", directory, wrong);
  REQUIRE_INTACT(code != MDB_INVALID, "the metadata store is corrupt", directory,
                 mdb_strerror(code));
  KJ_REQUIRE(code == 0, "the metadata store cannot be opened", directory, mdb_strerror(code));
  int stale = 0;
  check(mdb_reader_check(environment.env, &stale), environment, "clear stale readers");
  MDB_txn* txn = nullptr;
  check(mdb_txn_begin(environment.env, nullptr, 0, &txn), environment, "open the database");
  code = mdb_dbi_open(txn, nullptr, 0, &environment.dbi);
  if (code != 0) mdb_txn_abort(txn);
  check(code, environment, "open the database");
  check(commitLmdb(txn), environment, "open the database");
  MDB_stat stat{};
  check(mdb_env_stat(environment.env, &stat), environment, "get the page size");
  environment.pageBytes = stat.ms_psize;
  environment.room =
      std::make_unique<LmdbRoom>(environment.env, stat.ms_psize, options.reserveBytes);
}

void openChecksums(Environment& environment, const LmdbOptions& options) {
  const auto& directory = environment.directory;
  environment.commits = std::make_unique<CheckedCommits>(environment.env);
  if (options.usesChecksums) {
    const CommitId opened = environment.commits->newest()->id();
    const auto found = PageChecksums::readHeader(directory);
    REQUIRE_INTACT(
        !found || options.meta.empty() || found->checkpoint.transaction <= opened.transaction,
        "the checkpoint is corrupt: it is older than the store", directory + "/checkpoint");
    auto& checksums = environment.commits->checksums();
    checksums.open(directory, found && (found->checkpoint == opened || found->next == opened));
    checksums.setHeader({opened, opened});
  }
  environment.commits->findMap();
}

}  // namespace

std::unique_ptr<LmdbStore> LmdbStore::open(const std::string& directory, const Options& options) {
  if (auto wrong = checkLmdbLibrary(); !wrong.empty())
    KJ_FAIL_REQUIRE("cannot open the metadata store", wrong);
  bool there = access((directory + "/data.mdb").c_str(), F_OK) == 0;
  REQUIRE_INTACT(there || options.meta.empty(), "the metadata store is missing",
                 directory + "/data.mdb");
  KJ_REQUIRE(there || options.create, "no metadata store found; create one with mkfs.trainfs",
             directory);
  auto environment = std::make_unique<Environment>();
  environment->directory = directory;
  environment->dataPath = directory + "/data.mdb";
  environment->options = options;
  lockDirectory(*environment);
  if (!options.meta.empty()) restoreMeta(*environment, options.meta);
  if (there) requireWhole(*environment);
  if (auto wrong = there && options.checkPages ? checkLmdbPages(directory) : ""; !wrong.empty())
    KJ_FAIL_REQUIRE("the metadata store is corrupt", wrong);
  openEnvironment(*environment, options);
  environment->reportingDamage([&] { openChecksums(*environment, options); });
  if (!there) syncDirectory(directory);
  std::unique_ptr<LmdbStore> store(new LmdbStore(std::move(environment)));
  auto view = store->snapshot();
  if (!options.create || view->get(kFormatVersionKey)) requireFormat(*view, directory);
  return store;
}

LmdbStore::LmdbStore(std::unique_ptr<Environment> environment)
    : environment_(std::move(environment)) {}

// With synced commits nobody makes a checkpoint, and the next open finds the last commit.
LmdbStore::~LmdbStore() {
  if (environment_->options.syncedCommits) environment_->prepareCheckpoint(*pin());
}

std::unique_ptr<View> LmdbStore::snapshot() {
  return std::make_unique<Snapshot>(*environment_, PageAccess::kFromDisk);
}
std::unique_ptr<View> LmdbStore::snapshotInMemory() {
  return std::make_unique<Snapshot>(*environment_, PageAccess::kInMemory);
}
std::unique_ptr<View> LmdbStore::snapshotForScrub() {
  return std::make_unique<Snapshot>(*environment_, PageAccess::kScrub);
}
StoreDamage& LmdbStore::damage() {
  return environment_->damage;
}
bool LmdbStore::knowsMemory() const {
  return environment_->commits->pages().knowsMemory();
}
std::unique_ptr<Txn> LmdbStore::begin() {
  return std::make_unique<WriteTxn>(*environment_);
}

Room LmdbStore::makeRoom() {
  uint64_t pinned = ~uint64_t{0};
  {
    std::lock_guard lock(environment_->mutex);
    if (!environment_->pinned.empty()) pinned = *environment_->pinned.begin();
  }
  auto& all = *environment_;
  const auto last = all.commits->newest();
  all.commits->checksums().reserve(last->meta.lastPage +
                                   2 * all.options.reserveBytes / all.pageBytes);
  return all.reportingDamage([&] {
    return all.room->make([&] { return all.commits->written().countReusable(last->meta, pinned); });
  });
}
uint64_t LmdbStore::spareBytes() const {
  return environment_->room->spareBytes();
}
std::unique_ptr<Pin> LmdbStore::pin() {
  return std::make_unique<LmdbPin>(*environment_);
}
void LmdbStore::checkpoint(const Pin& pin, const std::function<void()>& save) {
  check(mdb_env_sync(environment_->env, 1), *environment_, "sync");
  environment_->prepareCheckpoint(pin);
  save();
  const CommitId saved = idOfMeta(pin.meta());
  environment_->commits->checksums().setHeader({saved, saved});
}
uint64_t LmdbStore::fileBytes() const {
  return (environment_->commits->newest()->meta.lastPage + 1) * environment_->pageBytes;
}

void requireFormat(const View& view, std::string_view where) {
  auto refuse = [&](const std::string& why) {
    auto text = kj::heapString(std::string(where) + ": " + why);
    kj::throwFatalException(
        kj::Exception(kj::Exception::Type::FAILED, __FILE__, __LINE__, kj::mv(text)));
  };
  auto bytes = view.get(kFormatVersionKey);
  if (!bytes) refuse("not formatted as a metadata target; use mkfs.trainfs");
  auto version = decodeNumber(kFormatVersionKey, *bytes);
  auto versions = "version " + std::to_string(version) + ", this program reads " +
                  std::to_string(kFormatVersionOldest) + " to " +
                  std::to_string(kFormatVersionNewest);
  if (version == 0) refuse("corrupt metadata target: format " + versions);
  if (version > kFormatVersionNewest) refuse("the metadata target has a newer format: " + versions);
  if (version < kFormatVersionOldest)
    refuse("the metadata target was created by an older trainfs: format " + versions +
           "; copy its files out with that version, then reformat the target with mkfs.trainfs");
}

}  // namespace trainfs::mds
