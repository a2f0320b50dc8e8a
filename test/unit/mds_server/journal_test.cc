// What recovery finds in the log, what it refuses, and a store that is full.
#include "mds/replica/log/journal.h"

#include <kj/async-io.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/statvfs.h>

#include <catch2/catch_test_macros.hpp>
#include <cstring>
#include <filesystem>
#include <fstream>

#include "lib/cpp/operations.h"
#include "lib/cpp/served_journal.h"
#include "lib/cpp/store_problems.h"
#include "lib/cpp/temp_dir.h"
#include "mds/state/model/command_record.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/ops/state_machine.h"

namespace trainfs::journal_test {

using namespace trainfs::mds;
using namespace trainfs::test;

constexpr uint64_t kSegmentBytes = 64 * kKiB;

JournalOptions smallJournal() {
  JournalOptions options;
  options.store.mapBytes = 64 * kMiB;
  options.store.reserveBytes = kMiB;
  options.log = {.segmentBytes = kSegmentBytes, .segmentsLeast = 3, .segmentsMax = 6};
  // Only the checkpoints that a test makes, or that the log needs.
  options.checkpointInterval = std::chrono::hours(1);
  return options;
}

JournalOptions soonFull() {
  auto options = smallJournal();
  options.store.mapBytes = 8 * kMiB;
  options.store.reserveBytes = 2 * kMiB;
  return options;
}

void formatStore(const std::string& directory) {
  auto store = LmdbStore::open(directory, {.mapBytes = 64 * kMiB, .create = true});
  auto txn = store->begin();
  format(*txn, "trainfs", 0, {1, 0});
  txn->commit();
}

Command makeDir(uint64_t number) {
  return {.now = {5, 0},
          .op = CreateOp{.parent = kRootInode,
                         .name = "d" + std::to_string(number),
                         .mode = S_IFDIR | 0755,
                         .newInode = {100 + number}}};
}

std::string failureOf(const std::function<void()>& action) {
  std::string message;
  KJ_IF_MAYBE (exception, kj::runCatchingExceptions([&] { action(); }))
    message = exception->getDescription().cStr();
  return message;
}

// A target whose server was killed: `from` as it is while the journal is open, without its locks.
void copyTarget(const std::string& from, const std::string& to) {
  std::filesystem::copy(
      from, to,
      std::filesystem::copy_options::recursive | std::filesystem::copy_options::overwrite_existing);
}

// Makes directories from..to, and leaves in `dir` what a kill would.
void serveAndDie(const TempDir& dir, uint64_t from, uint64_t to) {
  auto io = kj::setupAsyncIo();
  TempDir killed;
  {
    ServedJournal mdt(io, dir.path(), smallJournal());
    for (uint64_t i = from; i <= to; ++i) mdt.log.append(makeDir(i)).wait(io.waitScope);
    copyTarget(dir.path(), killed.path());
  }
  copyTarget(killed.path(), dir.path());
}

size_t entries(Store& store) {
  return readdir(*store.snapshot(), kRootInode, 0, 1000)->entries.size();
}

// Where the record with the n-th command of the first segment begins: each has one.
uint64_t offsetOfRecord(const TempDir& dir, size_t n) {
  auto segment = dir.read("log/1000");
  auto seed = decodeSegmentHead(segment.substr(0, kSegmentHeadBytes), "")->seed;
  LogRecordReader reader(segment, seed);
  uint64_t at = kSegmentHeadBytes;
  for (size_t i = 0; i < n; ++i) {
    auto record = reader.next();
    REQUIRE(record.has_value());
    REQUIRE(record->entries.size() == 1);
    at += logRecordBytes(1, record->entries[0].bytes.size());
  }
  return at;
}

void overwriteIn(const std::string& path, uint64_t offset, const std::string& bytes) {
  std::fstream file(path, std::ios::in | std::ios::out | std::ios::binary);
  file.seekp(static_cast<std::streamoff>(offset));
  file << bytes;
  REQUIRE(file.good());
}

TEST_CASE("a killed MDT has everything after its log was applied again") {
  TempDir dir;
  formatStore(dir.path());
  serveAndDie(dir, 1, 20);
  auto io = kj::setupAsyncIo();
  ServedJournal mdt(io, dir.path(), smallJournal());
  CHECK(mdt.recovered == 20);
  CHECK(entries(mdt.store()) == 20);
  CHECK(appliedCount(*mdt.store().snapshot()) == 20);
}

TEST_CASE("an MDT that was stopped in order has nothing to recover") {
  TempDir dir;
  formatStore(dir.path());
  auto io = kj::setupAsyncIo();
  {
    ServedJournal mdt(io, dir.path(), smallJournal());
    for (uint64_t i = 1; i <= 20; ++i) mdt.log.append(makeDir(i)).wait(io.waitScope);
  }
  ServedJournal mdt(io, dir.path(), smallJournal());
  CHECK(mdt.recovered == 0);
  CHECK(entries(mdt.store()) == 20);
}

TEST_CASE(
    "commands in the log that a server could not apply any more are applied by the next start") {
  TempDir dir;
  formatStore(dir.path());
  {
    auto journal = Journal::open(dir.path(), smallJournal(), kOnlyReplica);
    auto bytes = std::make_shared<std::string>(packCommands({encodeCommand(makeDir(1))}));
    // As when the store is full until the server is stopped.
    journal->append(journal->log().lastIndex() + 1, {{.term = 1, .bytes = bytes}});
  }
  auto io = kj::setupAsyncIo();
  ServedJournal mdt(io, dir.path(), smallJournal());
  CHECK(mdt.recovered == 1);
  CHECK(entries(mdt.store()) == 1);
}

TEST_CASE("commands that come one by one do not take a dozen new pages of the store each") {
  constexpr uint64_t kCommands = 300;
  TempDir dir;
  formatStore(dir.path());
  auto io = kj::setupAsyncIo();
  ServedJournal mdt(io, dir.path(), {.checkpointInterval = std::chrono::hours(1)});
  for (uint64_t i = 1; i <= kCommands; ++i) mdt.log.append(makeDir(i)).wait(io.waitScope);
  mdt.journal->checkpoint();
  CHECK(std::filesystem::file_size(dir / "data.mdb") < kCommands * 4 * kKiB);
}

TEST_CASE("the log uses its segments again and again") {
  TempDir dir;
  formatStore(dir.path());
  auto io = kj::setupAsyncIo();
  auto options = smallJournal();
  uint64_t last = 0;
  {
    ServedJournal mdt(io, dir.path(), options);
    std::string value(30 * kKiB, 'v');
    for (; last < 60; ++last)
      mdt.log.append({.now = {5, 0}, .op = SetXattrOp{kRootInode, "user.a", value}})
          .wait(io.waitScope);
  }
  size_t segments = 0;
  for ([[maybe_unused]] auto& entry : std::filesystem::directory_iterator(dir / "log")) ++segments;
  CHECK(segments <= options.log.segmentsMax);
  ServedJournal mdt(io, dir.path(), options);
  CHECK(appliedCount(*mdt.store().snapshot()) == last);
}

TEST_CASE("a torn end of the log is a write that nobody was told of") {
  TempDir dir;
  formatStore(dir.path());
  serveAndDie(dir, 1, 5);
  overwriteIn(dir / "log/1000", offsetOfRecord(dir, 4) + 40, "torn");
  serveAndDie(dir, 5, 8);  // goes on behind it
  auto io = kj::setupAsyncIo();
  CHECK(entries(ServedJournal(io, dir.path(), smallJournal()).store()) == 8);
}

TEST_CASE("a replica remembers that its log ended with an invalid record") {
  TempDir dir;
  formatStore(dir.path());
  serveAndDie(dir, 1, 5);
  Journal::open(dir.path(), smallJournal(), kOnlyReplica);
  CHECK_FALSE(hasReplicaMark(dir.path(), ReplicaMark::kIncomplete));
  SECTION("payload") { overwriteIn(dir / "log/1000", offsetOfRecord(dir, 4) + 40, "rot"); }
  SECTION("header") { overwriteIn(dir / "log/1000", offsetOfRecord(dir, 4), "rot"); }
  SECTION("segment header") { overwriteIn(dir / "log/1000", 0, std::string(4096, '\0')); }
  SECTION("cut") { std::filesystem::resize_file(dir / "log/1000", offsetOfRecord(dir, 4)); }
  for (int start = 0; start < 2; ++start) Journal::open(dir.path(), smallJournal(), kOnlyReplica);
  CHECK(hasReplicaMark(dir.path(), ReplicaMark::kIncomplete));
}

TEST_CASE("the damage of a segment's last record does not revive the entry that it replaced") {
  TempDir dir;
  auto entry = [](uint64_t term, size_t bytes) {
    return LogEntry{.term = term, .bytes = std::make_shared<std::string>(bytes, 'x')};
  };
  {
    SegmentLog log(dir / "log", 0, smallJournal().log);
    log.append(1, {entry(1, 100)});
    log.append(1, {entry(2, 100)});
    log.append(2, {entry(2, log.entryBytesMax())});
  }
  overwriteIn(dir / "log/1000", offsetOfRecord(dir, 1) + 60, "rot");
  CHECK_THROWS_AS(SegmentLog(dir / "log", 0, smallJournal().log), Corruption);
  CHECK(SegmentLog(dir / "log", 1, smallJournal().log).firstIndex() == 2);
}

TEST_CASE("a damaged record that others follow is refused, with file and offset") {
  TempDir dir;
  formatStore(dir.path());
  serveAndDie(dir, 1, 5);
  auto offset = offsetOfRecord(dir, 2);
  overwriteIn(dir / "log/1000", offset + 40, "bad!");
  auto message = failureOf([&] { Journal::open(dir.path(), smallJournal(), kOnlyReplica); });
  INFO(message);
  CHECK(message.find("the log is corrupt") != std::string::npos);
  CHECK(message.find("log/1000, offset " + std::to_string(offset)) != std::string::npos);
}

TEST_CASE("a checkpoint or a log that is damaged, missing or newer is refused by name") {
  TempDir dir;
  formatStore(dir.path());
  serveAndDie(dir, 1, 5);
  auto refusal = [&](const std::string& change) {
    auto message = failureOf([&] { Journal::open(dir.path(), smallJournal(), kOnlyReplica); });
    INFO(change << ": " << message);
    CHECK(message.find(dir.path()) != std::string::npos);
    return message;
  };
  TempDir good;
  copyTarget(dir.path(), good.path());

  overwriteIn(dir / "log/1000", 4, {"\xff\0\0\0", 4});
  CHECK(refusal("only the version of the log").find("corrupt") != std::string::npos);
  overwriteIn(dir / "log/1000", 24, "checksum");
  CHECK(refusal("version of the log").find("newer") != std::string::npos);
  copyTarget(good.path(), dir.path());
  overwriteIn(dir / "log/1000", 10, "damage");
  CHECK(refusal("head of the log").find("header") != std::string::npos);
  copyTarget(good.path(), dir.path());
  overwriteIn(dir / "checkpoint", 4096 + 4, {"\xff\0\0\0", 4});  // the first one is in there
  CHECK(refusal("only the version of the checkpoint").find("corrupt") != std::string::npos);
  overwriteIn(dir / "checkpoint", 4096 + 8, "sequence");
  CHECK(refusal("version of the checkpoint").find("newer") != std::string::npos);
  overwriteIn(dir / "checkpoint", 4096, "damaged");
  CHECK(refusal("the checkpoint").find("corrupt") != std::string::npos);
  std::filesystem::remove(dir / "checkpoint");
  CHECK(refusal("no checkpoint").find("checkpoint") != std::string::npos);
  copyTarget(good.path(), dir.path());
  std::filesystem::resize_file(dir / "data.mdb", 2 * 4096);
  CHECK(refusal("store cut off").find("truncated") != std::string::npos);
  copyTarget(good.path(), dir.path());
  auto io = kj::setupAsyncIo();
  CHECK(entries(ServedJournal(io, dir.path(), smallJournal()).store()) == 5);
}

TEST_CASE("a checkpoint with one damaged place is not taken for the one before it") {
  TempDir dir;
  formatStore(dir.path());
  serveAndDie(dir, 1, 5);
  serveAndDie(dir, 6, 9);
  for (int place : {0, 4096}) {
    TempDir copy;
    copyTarget(dir.path(), copy.path());
    overwriteIn(copy / "checkpoint", place + 20, "damaged");
    auto message = failureOf([&] { Journal::open(copy.path(), smallJournal(), kOnlyReplica); });
    INFO(message);
    CHECK(message.find("corrupt") != std::string::npos);
    CHECK(message.find(copy / "checkpoint") != std::string::npos);
  }
}

TEST_CASE("a log that is opened again and again before any checkpoint does not run full") {
  TempDir dir;
  SegmentLogOptions options{.segmentBytes = kSegmentBytes, .segmentsLeast = 3, .segmentsMax = 4};
  options.needsCut = [] { FAIL("it has begun another segment"); };
  for (uint64_t index = 1; index <= 20; ++index) {
    SegmentLog log(dir.path() + "/log", 0, options);
    CHECK(log.lastIndex() == index - 1);
    log.append(index, {{.term = 1, .bytes = std::make_shared<std::string>("x")}});
    log.sync();
  }
}

TEST_CASE("commands survive being written down") {
  auto all = oneOfEachOperation();
  REQUIRE(all.size() == std::variant_size_v<Operation>);
  for (auto& op : all) {
    Command command{.session = {1},
                    .slot = 2,
                    .sequence = 3,
                    .identity = {4, 5, {6, 7}},
                    .now = {8, 9},
                    .op = op};
    auto bytes = encodeCommand(command);
    auto decoded = decodeCommand(bytes);
    INFO("operation " << op.index());
    CHECK(decoded.op.index() == op.index());
    CHECK(encodeCommand(decoded) == bytes);
    CHECK(decoded.identity.groups == command.identity.groups);
    for (size_t length = 0; length < bytes.size(); ++length)
      CHECK_THROWS_AS(decodeCommand(bytes.substr(0, length)), kj::Exception);
  }
  auto older = encodeCommand({.op = SetAttrOp{.inode = {5}, .project = 7}});
  older.resize(older.size() - sizeof(uint32_t));
  older[0] = 6;
  CHECK(std::get<SetAttrOp>(decodeCommand(older).op).project == kNoProject);
  auto set = std::get<SetLayoutOp>(decodeCommand(encodeCommand({.op = all[8]})).op);
  CHECK(set.layout == std::get<SetLayoutOp>(all[8]).layout);
}

// ---- a full store ----

Outcome run(kj::WaitScope& waitScope, Log& log, Operation op) {
  return log.append({.now = {5, 0}, .op = std::move(op)}).wait(waitScope);
}

// Until the store refuses, and goes on refusing: what earlier changes freed may be room once more.
// Returns how many directories there are then.
uint64_t fill(kj::WaitScope& waitScope, Log& log, uint64_t most) {
  std::string value(16 * kKiB, 'x');
  uint64_t made = 0;
  for (int refused = 0; refused < 3;) {
    REQUIRE(made < most);
    auto outcome = log.append(makeDir(made + 1)).wait(waitScope);
    if (outcome.error == ENOSPC) {
      ++refused;
      continue;
    }
    REQUIRE(outcome.error == 0);
    refused = 0;
    ++made;
    auto set = run(waitScope, log, SetXattrOp{{100 + made}, "user.a", value});
    REQUIRE((set.error == 0 || set.error == ENOSPC));
  }
  return made;
}

// ENOSPC for what grows; what frees something works, and makes room.
void requireUsableWhenFull(kj::WaitScope& waitScope, Store& store, Log& log, uint64_t last) {
  CHECK(log.append(makeDir(last + 1)).wait(waitScope).error == ENOSPC);
  CHECK(run(waitScope, log, SetAttrOp{.inode = {101}, .mask = kSetMode, .mode = 0700}).error == 0);
  for (uint64_t i = 1; i <= last; ++i)
    REQUIRE(run(waitScope, log, RmdirOp{kRootInode, "d" + std::to_string(i), {}}).error == 0);
  // A full store is asked again once a second.
  Outcome made{.error = ENOSPC};
  auto giveUp = std::chrono::steady_clock::now() + std::chrono::seconds(20);
  while (made.error == ENOSPC && std::chrono::steady_clock::now() < giveUp)
    made = log.append(makeDir(last + 1)).wait(waitScope);
  CHECK(made.error == 0);
  CHECK(problemsOf(*store.snapshot()) == std::vector<std::string>{});
}

// A log over a store whose map is soon full.
struct SoonFull {
  TempDir dir;
  kj::AsyncIoContext io = kj::setupAsyncIo();
  ServedJournal mdt;
  Replica& log = mdt.log;
  SoonFull() : mdt(io, formatted(dir), soonFull()) {}

 private:
  static const std::string& formatted(const TempDir& dir) {
    formatStore(dir.path());
    return dir.path();
  }
};

TEST_CASE_METHOD(SoonFull, "a full map answers ENOSPC to what grows, and recovers") {
  uint64_t last = fill(io.waitScope, log, 2000);
  requireUsableWhenFull(io.waitScope, mdt.store(), log, last);
}

TEST_CASE("a full disk answers ENOSPC to what grows, survives a kill, and recovers") {
  TempDir mountPoint;
  if (mount("tmpfs", mountPoint.path().c_str(), "tmpfs", 0, "size=12m") != 0)
    SKIP("a small file system cannot be mounted here: " << std::strerror(errno));
  struct Unmount {
    const std::string& path;
    ~Unmount() { umount2(path.c_str(), MNT_DETACH); }
  } unmount{mountPoint.path()};
  formatStore(mountPoint.path());
  auto io = kj::setupAsyncIo();
  auto options = smallJournal();
  options.store.reserveBytes = 2 * kMiB;
  auto mdt = std::make_unique<ServedJournal>(io, mountPoint.path(), options);
  uint64_t last = fill(io.waitScope, mdt->log, 2000);
  // Others take the rest of the disk.
  mountPoint.write("other", std::string(12 * kMiB, 'o'));
  struct statvfs status{};
  REQUIRE(statvfs(mountPoint.path().c_str(), &status) == 0);
  CHECK(status.f_bavail * status.f_frsize < 64 * kKiB);

  TempDir killed;
  for (auto name : {"data.mdb", "checkpoint", "log"})
    std::filesystem::copy(mountPoint / name, killed / name,
                          std::filesystem::copy_options::recursive);
  CHECK(entries(ServedJournal(io, killed.path(), options).store()) == last);
  requireUsableWhenFull(io.waitScope, mdt->store(), mdt->log, last);
  mdt = nullptr;
  CHECK(entries(ServedJournal(io, mountPoint.path(), options).store()) == 1);
}

TEST_CASE_METHOD(
    SoonFull, "a store in its reserve takes small batches, each behind a checkpoint of its own") {
  uint64_t last = fill(io.waitScope, log, 2000);
  REQUIRE(last > 3 * kLogReserveBatchMax);
  auto entries = log.entries();
  auto checkpoint = dir.read("checkpoint");
  std::vector<kj::Promise<Outcome>> removals;
  for (uint64_t i = 1; i <= 3 * kLogReserveBatchMax; ++i)
    removals.push_back(
        log.append({.now = {6, 0}, .op = RmdirOp{kRootInode, "d" + std::to_string(i), {}}}));
  for (size_t i = 0; i < removals.size(); ++i) {
    CHECK(removals[i].wait(io.waitScope).error == 0);
    if (i == 0) CHECK(dir.read("checkpoint") != checkpoint);
  }
  CHECK(log.entries() >= entries + 2);  // what the first one has freed is plenty for the others
}

TEST_CASE_METHOD(SoonFull,
                 "a request that was done is answered when it comes again to a full store") {
  SessionId session{run(io.waitScope, log, OpenSessionOp{"client"}).value};
  auto request = makeDir(5000);
  request.session = session;
  request.slot = 0;
  request.sequence = 1;
  auto outcome = log.append(request).wait(io.waitScope);
  REQUIRE(outcome.error == 0);
  fill(io.waitScope, log, 2000);
  CHECK(log.append(request).wait(io.waitScope) == outcome);
}

}  // namespace trainfs::journal_test
