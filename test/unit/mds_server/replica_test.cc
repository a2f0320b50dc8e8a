// A replica without others: how commands become entries, and what is refused.
#include "mds/replica/raft/replica.h"

#include <kj/async-io.h>
#include <kj/debug.h>
#include <sys/stat.h>

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <cstdlib>

#include "auth/policy.h"
#include "lib/cpp/eventually.h"
#include "lib/cpp/full_file.h"
#include "lib/cpp/mem_replica.h"
#include "lib/cpp/mem_store.h"
#include "lib/cpp/temp_dir.h"
#include "mds/replica/log/journal_writer.h"
#include "mds/replica/raft/raft_library.h"
#include "mds/state/model/command_record.h"
#include "mds/state/model/keys.h"
#include "mds/state/store/lmdb_store.h"

namespace trainfs::replica_test {

using namespace trainfs::mds;

Command makeDir(const std::string& name, uint64_t inode) {
  return {.now = {5, 0},
          .op = CreateOp{
              .parent = kRootInode, .name = name, .mode = S_IFDIR | 0755, .newInode = {inode}}};
}

void formatStore(Store& store) {
  auto txn = store.begin();
  format(*txn, "trainfs", 0, {1, 0});
  txn->commit();
}

// Writes of keys with "poison" in them fail.
class PoisonedStore final : public Store {
 public:
  std::unique_ptr<View> snapshot() override { return store_.snapshot(); }
  std::unique_ptr<Txn> begin() override { return std::make_unique<PoisonTxn>(store_.begin()); }

 private:
  class PoisonTxn final : public Txn {
   public:
    explicit PoisonTxn(std::unique_ptr<Txn> txn) : txn_(std::move(txn)) {}
    std::optional<std::string_view> get(std::string_view key) const override {
      return txn_->get(key);
    }
    void scan(std::string_view from, std::string_view prefix, const Visit& visit) const override {
      txn_->scan(from, prefix, visit);
    }
    void put(std::string_view key, std::string_view value) override {
      KJ_REQUIRE(key.find("poison") == key.npos, "poisoned");
      txn_->put(key, value);
    }
    void erase(std::string_view key) override { txn_->erase(key); }
    void commit() override { txn_->commit(); }

   private:
    std::unique_ptr<Txn> txn_;
  };

  MemStore store_;
};

struct OnlyReplica {
  kj::AsyncIoContext io = kj::setupAsyncIo();
  PoisonedStore store;
  MemReplicaStorage storage;
  NoPeers peers;
  Replica replica;
  OnlyReplica()
      : storage(formatted(store)),
        replica(storage, peers, io.provider->getTimer(), io.provider->getTimer(),
                {.self = kOnlyReplica}) {
    REQUIRE(replica.serve());
  }

 private:
  static Store& formatted(Store& store) {
    formatStore(store);
    return store;
  }
};

// Counts what the library has of memory. To be made before the first replica.
struct ConsensusHeap {
  ConsensusHeap() {
    heap.data = this;
    heap.malloc = [](void* self, size_t size) { return count(self, +1), std::malloc(size); };
    heap.calloc = [](void* self, size_t many, size_t size) {
      return count(self, +1), std::calloc(many, size);
    };
    heap.realloc = [](void* self, void* piece, size_t size) {
      return count(self, piece == nullptr ? +1 : 0), std::realloc(piece, size);
    };
    heap.free = [](void* self, void* piece) {
      count(self, piece == nullptr ? 0 : -1);
      std::free(piece);
    };
    raft_heap_set(&heap);
  }
  ~ConsensusHeap() { raft_heap_set_default(); }
  static void count(void* self, int change) { static_cast<ConsensusHeap*>(self)->pieces += change; }

  int64_t pieces = 0;
  raft_heap heap{};
};

TEST_CASE_METHOD(OnlyReplica, "commands that wait together become one entry") {
  storage.close();
  std::vector<kj::Promise<Outcome>> all;
  for (uint64_t i = 0; i < 502; ++i) {
    all.push_back(replica.append(makeDir("d" + std::to_string(i), 100 + i)));
    if (i < 2) io.waitScope.poll();
  }
  storage.open();
  for (uint64_t i = 0; i < 502; ++i) CHECK(all[i].wait(io.waitScope).inode == InodeId{100 + i});
  CHECK(replica.entries() == 3);  // one is written, one is next, and the others
}

TEST_CASE_METHOD(
    OnlyReplica,
    "commands beyond what may wait are refused, by number of bytes too, and none is lost") {
  storage.close();
  auto value = std::string(64 * kKiB, 'v');
  size_t refused = 0, answered = 0;
  std::vector<kj::Promise<void>> all;
  auto append = [&](Operation op) {
    size_t number = all.size() - refused;
    all.push_back(replica.append({.now = {5, 0}, .op = std::move(op)})
                      .then(
                          [&, number](Outcome outcome) {
                            CHECK(outcome.error == 0);
                            CHECK(number == answered++);
                          },
                          [&](kj::Exception&& e) {
                            CHECK(e.getType() == kj::Exception::Type::OVERLOADED);
                            ++refused;
                          })
                      .eagerlyEvaluate(nullptr));
    io.waitScope.poll();
  };
  size_t fit = (kLogWaitingBytesMax + 3 * kLogBatchBytesMax) / value.size();
  for (size_t i = 0; refused == 0 && i <= fit; ++i) append(SetXattrOp{kRootInode, "user.a", value});
  CHECK(refused == 1);
  CHECK(all.size() > fit / 2);
  append(SetXattrOp{kRootInode, "user.a", value});
  CHECK(refused == 2);
  storage.open();
  for (auto& one : all) one.wait(io.waitScope);
  CHECK(answered == all.size() - 2);
  append(SetXattrOp{kRootInode, "user.a", value});
  all.back().wait(io.waitScope);
  CHECK(refused == 2);
}

TEST_CASE("entries that the log has forgotten take no memory") {
  ConsensusHeap heap;
  OnlyReplica one;
  constexpr uint64_t kEntries = 20'000;
  for (uint64_t i = 0; i < kEntries; ++i) {
    one.replica.append({.now = {6, 0}, .op = RmdirOp{kRootInode, "none", {}}})
        .wait(one.io.waitScope);
    if (i % 100 == 0) one.storage.cut();
  }
  REQUIRE(one.replica.entries() == kEntries);
  CHECK(static_cast<uint64_t>(heap.pieces) < kEntries / 2);
}

TEST_CASE("members that the library refuses leave nothing in memory") {
  ConsensusHeap heap;
  CHECK_THROWS(encodeMembers({{1, "mds1:7171"}, {2, "mds2:7171"}, {1, "mds3:7171"}}));
  CHECK(heap.pieces == 0);
}

TEST_CASE_METHOD(OnlyReplica, "a store that writes into its reserve gets small batches") {
  storage.setRoom(Room::kReserve);
  constexpr size_t kCommands = 4 * kLogReserveBatchMax;
  std::vector<kj::Promise<Outcome>> all;
  for (size_t i = 0; i < kCommands; ++i)
    all.push_back(
        replica.append({.now = {6, 0}, .op = RmdirOp{kRootInode, std::to_string(i), {}}}));
  for (auto& one : all) CHECK(one.wait(io.waitScope).error == ENOENT);
  CHECK(replica.entries() == 4);
  CHECK(replica.append(makeDir("more", 10)).wait(io.waitScope).error == ENOSPC);
  CHECK(replica.entries() == 4);
}

TEST_CASE_METHOD(OnlyReplica, "access times and heat do not grow into the reserve") {
  const auto errorOf = [&](Operation op) {
    return replica.append({.now = {6, 0}, .op = std::move(op)}).wait(io.waitScope).error;
  };
  REQUIRE(errorOf(RaiseLevelOp{.floor = kLevelScale, .level = kLevelScale}) == 0);
  storage.setRoom(Room::kReserve);
  CHECK(errorOf(AccessedOp{{{kRootInode, {7, 0}, 0}}}) == ENOSPC);
  CHECK(errorOf(AccessedOp{{{.inode = kRootInode}}}) == 0);
  CHECK(errorOf(HeatOp{}) == ENOSPC);
}

TEST_CASE_METHOD(OnlyReplica,
                 "a command that cannot be applied does not hurt the others of its batch") {
  std::vector<kj::Promise<Outcome>> results;
  for (auto name : {"a", "poison1", "b", "poison2", "c"})
    results.push_back(replica.append(makeDir(name, 10 + results.size())));
  for (size_t good : {0, 2, 4}) CHECK(results[good].wait(io.waitScope).error == 0);
  for (size_t bad : {1, 3})
    CHECK(kj::runCatchingExceptions([&] { results[bad].wait(io.waitScope); }) != nullptr);
  CHECK(replica.entries() == 1);
  auto view = store.snapshot();
  CHECK(lookup(*view, kRootInode, "c").ok());
  CHECK(!lookup(*view, kRootInode, "poison1").ok());
}

TEST_CASE("what was answered is in the store after the replica has gone") {
  auto io = kj::setupAsyncIo();
  trainfs::test::TempDir dir;
  JournalOptions options{.store = {.mapBytes = 64 * kMiB}};
  formatStore(*LmdbStore::open(dir.path(), {.mapBytes = 64 * kMiB, .create = true}));
  {
    auto journal = Journal::open(dir.path(), options, kOnlyReplica);
    JournalWriter writer(*journal, io.unixEventPort);
    NoPeers peers;
    Replica replica(writer, peers, io.provider->getTimer(), io.provider->getTimer(),
                    {.self = kOnlyReplica});
    while (!replica.serve()) replica.changed().wait(io.waitScope);
    std::vector<kj::Promise<Outcome>> all;
    for (uint64_t i = 0; i < 100; ++i)
      all.push_back(replica.append(makeDir("d" + std::to_string(i), 100 + i)));
    for (auto& one : all) CHECK(one.wait(io.waitScope).error == 0);
  }
  auto store = LmdbStore::open(dir.path(), {.mapBytes = 64 * kMiB});
  CHECK(readdir(*store->snapshot(), kRootInode, 0, 1000)->entries.size() == 100);
}

struct WrittenJournal {
  WrittenJournal() { writer.lookForRoom().wait(io.waitScope); }
  static std::unique_ptr<Journal> open(const std::string& directory) {
    formatStore(*LmdbStore::open(directory, {.mapBytes = 256 * kMiB, .create = true}));
    return Journal::open(
        directory, {.store = {.mapBytes = 256 * kMiB}, .checkpointInterval = std::chrono::hours(1)},
        kOnlyReplica);
  }
  static LogEntry entryOf(const Command& command) {
    const std::string bytes = encodeCommand(command);
    return {.term = kFirstPosition.term,
            .kind = LogEntry::Kind::kCommands,
            .bytes = std::make_shared<std::string>(packCommands({bytes}))};
  }
  bool has(const std::string& name) {
    return lookup(*journal->store().snapshot(), kRootInode, name).ok();
  }

  kj::AsyncIoContext io = kj::setupAsyncIo();
  trainfs::test::TempDir dir;
  std::unique_ptr<Journal> journal = open(dir.path());
  JournalWriter writer{*journal, io.unixEventPort};
  const uint64_t index = kFirstPosition.index + 1;
};

TEST_CASE_METHOD(WrittenJournal, "a quiet append resolves once it is durable and asked for") {
  auto durable = writer.appendQuietly(index, {entryOf(makeDir("d", 100))});
  SECTION("it is asked for first") {
    writer.reportAppends();
  }
  SECTION("it is written first") {
    while (writer.lastIndex() != index) std::this_thread::yield();
    CHECK(!durable.poll(io.waitScope));
    writer.reportAppends();
  }
  SECTION("a later job is not quiet") {
    writer.lookForRoom().wait(io.waitScope);
  }
  durable.wait(io.waitScope);
  CHECK(writer.lastIndex() == index);
}

TEST_CASE_METHOD(WrittenJournal, "the event loop applies a short entry, but not before the log") {
  const Command command = makeDir("d", 100);
  const LogEntry entry = entryOf(command);
  auto durable = writer.append(index, {entry});
  const bool isLogged = GENERATE(true, false);
  if (isLogged) durable.wait(io.waitScope);
  auto applied = writer.apply(index, entry, {command});
  if (isLogged) CHECK(has("d"));
  if (has("d")) CHECK(writer.lastIndex() == index);
  CHECK(applied.wait(io.waitScope).at(0).outcome.inode == InodeId{100});
  CHECK(prefixOf(*journal->store().snapshot()).last.index == index);
}

TEST_CASE_METHOD(WrittenJournal, "a change of the authorities is applied with a checkpoint") {
  const std::string key = GENERATE(std::string(kAuthoritiesKey), std::string("Cauth/key/1"));
  const Command command{.op = StoreKeysOp{.policy = auth::encodePolicy({.version = 1}),
                                          .records = {{key, "record"}}}};
  const LogEntry entry = entryOf(command);
  writer.append(index, {entry}).wait(io.waitScope);
  const bool leads = GENERATE(true, false);
  writer.apply(index, entry, leads ? std::vector{command} : std::vector<Command>{})
      .wait(io.waitScope);
  CHECK((writer.lastCheckpoint().last.index == index) == (key == kAuthoritiesKey));
}

TEST_CASE_METHOD(WrittenJournal, "a change of the authorities waits until a checkpoint has it") {
  const Command command{.op = StoreKeysOp{.policy = auth::encodePolicy({.version = 1}),
                                          .records = {{std::string(kAuthoritiesKey), "record"}}}};
  const LogEntry entry = entryOf(command);
  writer.append(index, {entry}).wait(io.waitScope);
  const uint64_t before = appliedCount(*journal->store().snapshot());
  std::optional<test::FullFile> full(dir / "data.mdb");
  auto applied = writer.apply(index, entry, {command});
  REQUIRE(
      test::eventually([] { return test::FullFile::refusals() >= 3; }, std::chrono::seconds(30)));
  CHECK_FALSE(applied.poll(io.waitScope));
  full.reset();
  applied.wait(io.waitScope);
  CHECK(writer.lastCheckpoint().last.index == index);
  CHECK(appliedCount(*journal->store().snapshot()) == before + 1);
}

TEST_CASE("a writer that stops on a full store applies nothing behind the entry that waits") {
  auto io = kj::setupAsyncIo();
  const test::TempDir dir;
  const auto journal = WrittenJournal::open(dir.path());
  std::optional<JournalWriter> writer(std::in_place, *journal, io.unixEventPort);
  const uint64_t index = kFirstPosition.index + 1;
  const Command first = makeDir("first", 100), second = makeDir("second", 101);
  const std::vector entries{WrittenJournal::entryOf(first), WrittenJournal::entryOf(second)};
  writer->append(index, entries).wait(io.waitScope);

  std::optional<test::FullFile> full(dir / "data.mdb");
  {
    const auto txn = journal->store().begin();
    txn->put("Cfiller", std::string(BufferedStore::kRoomBytesDefault, 'x'));
    txn->commit();
  }
  const uint64_t before = test::FullFile::refusals();
  const auto waiting = writer->apply(index, entries[0], {});
  const auto behind = writer->apply(index + 1, entries[1], {});
  REQUIRE(test::eventually([&] { return test::FullFile::refusals() > before; },
                           std::chrono::seconds(30)));
  full.reset();
  writer.reset();

  // The first entry is applied only if it has found the room before the stop.
  const auto view = journal->store().snapshot();
  const bool hasFirst = lookup(*view, kRootInode, "first").ok();
  CHECK(lookup(*view, kRootInode, "second").ok() == hasFirst);
  CHECK(prefixOf(*view).last.index == (hasFirst ? index + 1 : index - 1));
}

TEST_CASE("an entry that is too long for a short transaction is left to the writer") {
  MemStore below;
  formatStore(below);
  BufferedStore store(below);
  store.makeRoom();
  std::vector<Command> commands;
  for (uint64_t i = 0; i < 100; ++i) commands.push_back(makeDir(std::to_string(i), 100 + i));
  CHECK(!tryApplyShort(store, commands, {3, 1}).has_value());
  CHECK(!lookup(*store.snapshot(), kRootInode, "0").ok());
  commands.resize(2);
  CHECK(tryApplyShort(store, commands, {3, 1}).value().size() == 2);
  CHECK(appliedCount(*store.snapshot()) == 2);
}

}  // namespace trainfs::replica_test
