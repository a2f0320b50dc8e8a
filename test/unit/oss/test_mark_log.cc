// New keys of the index that go through its log, and changes that wait to share a commit.
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <chrono>
#include <filesystem>
#include <future>
#include <optional>
#include <string>
#include <vector>

#include "lib/cpp/disk_recorder.h"
#include "oss/chain/marks.h"
#include "store_fixture.h"
#include "trainfs/base/codec.h"

namespace trainfs::mark_log_test {

using namespace trainfs::oss;
using Keys = std::vector<std::string>;

struct LoggingIndex {
  LoggingIndex() { reopen(); }
  void reopen() {
    index.reset();
    index = std::make_unique<ObjectIndex>(disk / "index", memory / "note");
    index->setFeatureLevel(kLevelSmallFiles);
  }
  void change(IndexChange change) const {
    std::promise<int> done;
    change.kind = IndexChange::Kind::kKeys;
    index->change(std::move(change), [&](int error) { done.set_value(error); });
    REQUIRE(done.get_future().get() == 0);
  }
  void add(Keys keys) const { change({.addKeys = std::move(keys), .mayBeLogged = true}); }
  Keys list(const std::string& from = "k", size_t most = 1000) const {
    return *ObjectIndex::Reader(*index).keys("k", from, most);
  }

  test::TempDir disk, memory;
  std::unique_ptr<ObjectIndex> index;
};

TEST_CASE("logged keys need no commit, and readers see them among the others") {
  LoggingIndex f;
  f.change({.addKeys = {"k1", "k3"}});
  f.add({"k2", "k3"});
  f.add({"k4", "other"});
  CHECK(f.index->commits() == 1);
  CHECK(ObjectIndex::Reader(*f.index).get("k2").ok());
  CHECK(f.list() == Keys{"k1", "k2", "k3", "k4"});
  CHECK(f.list("k2", 2) == Keys{"k2", "k3"});
  f.reopen();
  CHECK(f.list() == Keys{"k1", "k2", "k3", "k4"});
}

TEST_CASE("the log does not bring back a key that was erased") {
  LoggingIndex f;
  f.add({"k1", "k2"});
  f.change({.eraseKeys = {"k1"}});
  CHECK(f.list() == Keys{"k2"});
  f.add({"k3"});
  f.reopen();
  f.change({.eraseKeys = {"k3"}});
  f.reopen();
  CHECK(f.list() == Keys{"k2"});
}

TEST_CASE("a commit takes the log over only if it concerns a logged object or key") {
  LoggingIndex f;
  f.change({.object = objectNumber(1), .addKeys = {"k1", "k2"}, .mayBeLogged = true});
  IndexChange change{.object = objectNumber(2), .addKeys = {"k3"}};
  Keys committed{"k3"};
  SECTION("another object") {}
  SECTION("the same object") {
    change.object = objectNumber(1);
    committed = {"k1", "k2", "k3"};
  }
  SECTION("a logged key") {
    change.eraseKeys = {"k1"};
    committed = {"k2", "k3"};
  }
  f.change(change);
  std::filesystem::remove(f.disk / "index/marks");
  f.reopen();
  CHECK(f.list() == committed);
}

TEST_CASE("a full log costs one commit, and is then used again") {
  LoggingIndex f;
  constexpr size_t kKeys = kMarkRecords + 10;
  for (size_t i = 0; i < kKeys; ++i) f.add({"k" + std::to_string(i)});
  CHECK(f.index->commits() == 1);
  f.reopen();
  CHECK(f.list().size() == kKeys);
}

TEST_CASE("keys are committed if the log cannot take them") {
  LoggingIndex f;
  Keys keys{"k1"};
  SECTION("below its feature level") {
    f.index->setFeatureLevel(kLevelWriteBehind - 1);
  }
  SECTION("when it cannot be written") {
    std::filesystem::create_directory(f.disk / "index/marks.new");
  }
  SECTION("when they are too many for a record") {
    for (int i = 2; i < 900; ++i) keys.push_back("k" + std::to_string(i));
  }
  f.add(keys);
  CHECK(f.index->commits() == 1);
  CHECK_FALSE(std::filesystem::exists(f.disk / "index/marks"));
  f.reopen();
  CHECK(f.list().size() == keys.size());
}

TEST_CASE("a corrupt record of the log does not hide later ones") {
  LoggingIndex f;
  f.add({"k1"});
  f.add({"k2"});
  flipByte(f.disk / "index/marks", kMarkRecordBytes + 16);
  f.reopen();
  CHECK(f.list() == Keys{"k2"});
}

TEST_CASE("an index starts with a damaged log, and has a new verifier if marks may be lost") {
  const bool stopsCleanly = GENERATE(false, true);
  // Older releases know no lost records, so these need the key that feature level 16 brings.
  const bool mayHaveValues = GENERATE(false, true);
  LoggingIndex f;
  if (mayHaveValues) f.change({.addKeys = {"values"}});
  const std::string log = f.disk / "index/marks";
  f.add({"k1"});
  f.change({.addKeys = {"k2"}});
  f.add({"k3"});
  const uint64_t first = f.index->verifier();
  if (stopsCleanly) f.index->noteOrderlyStop();
  f.index.reset();
  bool isReplaceable = true, mayBeTorn = false;
  SECTION("unreadable") {
    std::filesystem::remove(log);
    std::filesystem::create_directory(log);
    isReplaceable = false;
  }
  SECTION("missing") {
    std::filesystem::remove(log);
  }
  SECTION("too short") {
    std::filesystem::resize_file(log, 2 * kMarkRecordBytes);
  }
  SECTION("too long") {
    std::filesystem::resize_file(log, 3 * kMarkRecords * kMarkRecordBytes);
  }
  SECTION("corrupt in its last record") {
    flipByte(log, (2 * kMarkRecordBytes) + 16);
    mayBeTorn = true;
  }
  SECTION("corrupt in two slots") {
    for (const off_t slot : {2, 3}) flipByte(log, (slot * off_t{kMarkRecordBytes}) + 16);
  }
  SECTION("zeros in place of two records, and then a corrupt slot") {
    std::filesystem::resize_file(log, 2 * kMarkRecordBytes);
    std::filesystem::resize_file(log, kMarkRecords * kMarkRecordBytes);
    flipByte(log, (4 * kMarkRecordBytes) + 16);
  }
  f.reopen();
  CHECK(f.index->hasLostRecords() == (mayHaveValues && !stopsCleanly && !mayBeTorn));
  const uint64_t second = f.index->verifier();
  CHECK((second == first) == stopsCleanly);
  CHECK(f.index->lostUnsynced() == !stopsCleanly);
  CHECK(f.list() == (stopsCleanly ? Keys{"k1", "k2", "k3"} : Keys{"k1", "k2"}));
  f.reopen();
  CHECK((f.index->verifier() == second) == isReplaceable);
  f.add({"k4"});
  f.reopen();
  CHECK(f.list("k4") == Keys{"k4"});
}

TEST_CASE("a corrupt slot behind an older record of the log has lost nothing") {
  LoggingIndex f;
  f.change({.addKeys = {"values"}});
  for (size_t i = 0; i < kMarkRecords + 10; ++i) f.add({"k" + std::to_string(i)});
  flipByte(f.disk / "index/marks", (100 * kMarkRecordBytes) + 16);
  f.reopen();
  CHECK_FALSE(f.index->hasLostRecords());
}

TEST_CASE("logged keys survive a power cut") {
  SEEDED(random);
  const LoggingIndex f;
  std::optional<test::DiskRecorder> recorder(std::in_place, f.disk.path());
  f.add({"k1", "k2"});
  f.change({.eraseKeys = {"k1"}});
  f.add({"k3"});
  const test::TempDir after;
  recorder->replay(recorder->operations(), random, after.path());
  recorder.reset();
  ObjectIndex index(after / "index", f.memory / "other note");
  CHECK(*ObjectIndex::Reader(index).keys("k", "k", 10) == Keys{"k2", "k3"});
}

TEST_CASE("a stored record of the mark log, version 1, is read") {
  using namespace std::string_literals;
  std::string stored = "\1\7\0\0\0\0\0\0\0\2\0\3\0\0\0one\3\0\0\0two"s;
  stored.resize(4088);
  stored += Writer().put(uint64_t{0xfda37ad11b62bd8c}).take();
  const MarkRecord record = decodeMarkRecord(stored).value_or(MarkRecord());
  CHECK(record.number == 7);
  CHECK(record.keys == Keys{"one", "two"});
}

TEST_CASE("a stored record of the mark log, version 2, is read") {
  using namespace std::string_literals;
  std::string stored = "\2\7\0\0\0\0\0\0\0\1\0\3\0\0\0one\1\0\3\0\0\0key\5\0\0\0value"s;
  stored.resize(4088);
  stored += Writer().put(blockSum(stored.data(), stored.size())).take();
  const MarkRecord record = decodeMarkRecord(stored).value_or(MarkRecord());
  CHECK(record.number == 7);
  CHECK(record.keys == Keys{"one"});
  CHECK(record.values == LoggedValues{{"key", "value"}});
}

// A new replica, whose first sync may use the log. The first such sync of an OST is a commit.
struct SyncedReplica : StoreFixture {
  explicit SyncedReplica(FeatureLevel level = kLevelSmallFiles) {
    index().setFeatureLevel(level);
    create(objectNumber(9));
    REQUIRE(wait(store().destroy(objectNumber(9))).ok());
    commitsBefore = index().commits();
    create(id);
  }
  void create(ObjectId object) {
    REQUIRE(write(object, 0, data) == 0);
    REQUIRE(wait(store().sync(object, ObjectStore::Urgency::kNowOfReplica)).ok());
  }
  std::string log() const { return path() + "/index/marks"; }

  const ObjectId id = objectNumber(1);
  const Bytes data = Bytes(2000, std::byte{1});
  uint64_t commitsBefore = 0;
};

TEST_CASE("the first sync of a small replica needs no commit from feature level 16 on") {
  const FeatureLevel level = GENERATE(kLevelSmallFiles - 1, kLevelSmallFiles);
  SyncedReplica f(level);
  CHECK(f.index().commits() - f.commitsBefore == (level == kLevelSmallFiles ? 0U : 1U));
  CHECK(ObjectIndex::Reader(f.index()).get("values").ok() == (level == kLevelSmallFiles));
  CHECK(recordOf(f, f.id).sizeBytes == f.data.size());
  f.reboot();
  CHECK((f.read(f.id, 0, kBlockBytes, true).data == f.data));
  flipByte(f.onlyFile(), 5);
  CHECK(f.read(f.id, 0, kBlockBytes, true).error == EIO);
}

TEST_CASE("a logged record leaves the log with the next commit of any object") {
  SyncedReplica f;
  REQUIRE(f.write(objectNumber(2), 0, f.data) == 0);
  REQUIRE(f.sync(objectNumber(2)) == 0);
  std::filesystem::remove(f.log());
  f.reboot();
  CHECK_FALSE(recordOf(f, f.id).dirty);
}

TEST_CASE("the log brings back no record that was changed or removed") {
  SyncedReplica f;
  const bool destroys = GENERATE(false, true);
  if (destroys)
    REQUIRE(f.wait(f.store().destroy(f.id)).ok());
  else
    REQUIRE(f.write(f.id, 0, Bytes(100)) == 0);
  f.reboot();
  if (destroys)
    CHECK(f.read(f.id, 0, kBlockBytes).missing);
  else
    CHECK(recordOf(f, f.id).dirty);
}

TEST_CASE("a replica whose logged record is corrupt keeps its data, but must be compared") {
  SyncedReplica f;
  flipByte(f.log(), kMarkRecordBytes + 16);
  f.reopen();
  CHECK(f.index().lostUnsynced());
  CHECK((f.read(f.id, 0, kBlockBytes).data == f.data));
  CHECK_FALSE(f.wait(f.store().unproven(f.id)).blocks.empty());
}

// A member may have the only copy, and the resync finds a replica only by its marks.
TEST_CASE("a corrupt last slot of the log loses neither marks nor data of a synced replica") {
  const FeatureLevel level = GENERATE(kLevelSmallFiles - 1, kLevelSmallFiles);
  const bool logsRecords = level == kLevelSmallFiles;
  const ChainId chain{kSingleOstChains};
  const ObjectId object = objectNumber(2);
  SyncedReplica f(level);
  REQUIRE(f.wait(ChainMarks(f.reactor(), f.index()).open(chain, object)).ok());
  f.create(object);
  // The fixture's record, the marks and this object's record; or only the marks.
  const off_t lastSlot = logsRecords ? 3 : 1;
  flipByte(f.log(), (lastSlot * off_t{kMarkRecordBytes}) + 16);
  f.reopen();
  CHECK(f.index().lostUnsynced());
  CHECK_FALSE(f.index().hasLostRecords());
  CHECK(ObjectIndex::Reader(f.index()).find(object).ok() == !logsRecords);
  for (const Mark mark : {Mark::kObject, Mark::kOpen}) {
    const auto found = ChainMarks(f.reactor(), f.index()).has(mark, chain, object);
    CHECK((found.ok() && *found));
  }
  CHECK((f.read(object, 0, kBlockBytes).data == f.data));
}

TEST_CASE("changes that may wait share the next commit, and do not delay the log") {
  const LoggingIndex f;
  for (const char* key : {"k1", "k2"})
    f.index->change(
        {.kind = IndexChange::Kind::kKeys, .addKeys = {key}, .mayWait = std::chrono::hours(1)},
        [](int) {});
  f.add({"k3"});
  CHECK(f.list() == Keys{"k3"});
  f.change({.addKeys = {"k4"}});
  CHECK(f.list().size() == 4);
  CHECK(f.index->commits() == 1);
}

}  // namespace trainfs::mark_log_test
