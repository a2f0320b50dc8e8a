// The tables of access times and of heat: what they return, and how much they write.
#include <algorithm>
#include <cstdint>
#include <memory>
#include <numeric>
#include <optional>
#include <random>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "fixture.h"
#include "lib/cpp/seed.h"
#include "lib/cpp/store_problems.h"
#include "mds/state/model/keys.h"
#include "mds/state/namespace/access_time_table.h"
#include "mds/state/namespace/stored_heat.h"

namespace trainfs::mds::tiered_table_test {

// Counts a page for each value that is written, as if no two of them ever shared a commit.
struct PageCounter final : Txn {
  explicit PageCounter(Store& store) : below(store.begin()) {}
  std::optional<std::string_view> get(std::string_view key) const override {
    return below->get(key);
  }
  void scan(std::string_view from, std::string_view prefix, const Visit& visit) const override {
    below->scan(from, prefix, visit);
  }
  void put(std::string_view key, std::string_view value) override {
    ++pages;
    below->put(key, value);
  }
  void erase(std::string_view key) override { below->erase(key); }
  void commit() override { below->commit(); }

  std::unique_ptr<Txn> below;
  uint64_t pages = 0;
};

Attributes fileNumbered(uint64_t number) {
  return {.inode = {number}, .mode = S_IFREG};
}

TEMPLATE_TEST_CASE("access times are kept outside the inode record", "[mds]", MemStore, LmdbStore) {
  Fixture<TestType> fs;
  REQUIRE(fs.error(RaiseLevelOp{.floor = kLevelScale, .level = kLevelScale}) == 0);
  const InodeId file = fs.file(kRootInode, "file");
  const auto record = fs.content().at(inodeKey(file));
  const auto read = [&](Time time) {
    REQUIRE(fs.error(AccessedOp{{{file, time, fs.attributes(file).settings}}}) == 0);
    return fs.attributes(file).atime;
  };
  CHECK(read({5000, 1}) == Time{5000, 1});
  CHECK(read({4000, 0}) == Time{5000, 1});
  CHECK(fs.content().at(inodeKey(file)) == record);
  CHECK(lookup(*fs.view(), kRootInode, "file")->attributes.atime == Time{5000, 1});
  const auto page = readdir(*fs.view(), kRootInode, 0, 10, Listed::kNodes, true);
  CHECK(page->entries.at(0).node.attributes.atime == Time{5000, 1});

  REQUIRE(fs.error(SetAttrOp{.inode = file, .mask = kSetMode, .mode = 0600}) == 0);
  CHECK(fs.attributes(file).atime == Time{5000, 1});
  REQUIRE(fs.error(SetAttrOp{.inode = file, .mask = kSetAtime, .atime = {-7, 0}}) == 0);
  CHECK(fs.attributes(file).atime == Time{-7, 0});
  CHECK(read({-3, 0}) == Time{-3, 0});
  CHECK(read({6000, 0}) == Time{6000, 0});
  REQUIRE(fs.error(UnlinkOp{.parent = kRootInode, .name = "file"}) == 0);
  CHECK_FALSE(fs.view()->hasAny(kTablesPrefix));
}

TEST_CASE("an MDT below the level stores access times in the inode record", "[mds]") {
  Fixture<MemStore> fs;
  REQUIRE(fs.error(RaiseLevelOp{.floor = kLevelScale, .level = kLevelWriteBehind}) == 0);
  const InodeId file = fs.file(kRootInode, "file");
  REQUIRE(fs.error(AccessedOp{{{file, {5000, 1}, 0}}}) == 0);
  CHECK(fs.attributes(file).atime == Time{5000, 1});
  CHECK_FALSE(fs.view()->hasAny(kTablesPrefix));
}

TEST_CASE("the table of access times agrees with a map", "[mds]") {
  constexpr uint64_t kFiles = 60'000;
  SEEDED(random);
  MemStore store;
  const auto txn = store.begin();
  std::vector<uint64_t> times(kFiles + 1);
  uint64_t now = 0;
  for (int round = 0; round < 250; ++round) {
    const uint64_t first = random.chance(70) ? 1 : random.between(1, kFiles);
    AccessEntries batch(random.between(1, kAccessedMax));
    for (auto& entry : batch) {
      entry = {{random.between(first, kFiles)}, ++now};
      times[entry.inode.value] = now;
    }
    putAccessTimes(*txn, batch);
    for (const uint64_t file : {batch[0].inode.value, uint64_t{random.between(1, kFiles)}}) {
      eraseAccessTime(*txn, fileNumbered(file));
      times[file] = 0;
    }
  }
  CHECK(txn->hasAny(tableTierPrefix(kAccessTimeTable.id, 2)));
  AccessTimeReader reader(*txn);
  size_t wrong = 0;
  for (uint64_t i = 1; i <= kFiles; ++i) {
    for (const uint64_t file : {i, uint64_t{random.between(1, kFiles)}})
      wrong += reader.current(fileNumbered(file)).atime.nanoseconds != times[file] ? 1 : 0;
  }
  CHECK(wrong == 0);
  txn->forEach(kTablesPrefix,
               [](auto key, auto value) { REQUIRE(entriesOfTableRecord(key, value)); });
}

TEST_CASE("a shuffled read of many files writes few pages", "[mds]") {
  constexpr uint64_t kFiles = 128 * kAccessedMax;
  std::vector<uint64_t> order(kFiles);
  std::iota(order.begin(), order.end(), 2);
  std::ranges::shuffle(order, std::mt19937_64(kFiles));
  MemStore store;
  PageCounter txn(store);
  AccessEntries batch;
  for (const uint64_t file : order) {
    batch.push_back({{file}, file});
    if (batch.size() == kAccessedMax) putAccessTimes(txn, std::exchange(batch, {}));
  }
  CHECK(txn.pages <= kFiles / 10);
}

TEST_CASE("a corrupt chunk of access times fails no request", "[mds]") {
  MemStore store;
  const auto txn = store.begin();
  putAccessTimes(*txn, {{{5}, 1}});
  const auto key = tableChunkKey(kAccessTimeTable.id, 0, {UINT64_MAX});
  txn->put(key, "corrupt");
  CHECK_FALSE(entriesOfTableRecord(key, "corrupt"));
  CHECK(withAccessTime(*txn, fileNumbered(5)).atime == Time{});
  putAccessTimes(*txn, {{{5}, 2}});
  CHECK(withAccessTime(*txn, fileNumbered(5)).atime == Time{0, 2});
}

tiering::Heat heatAt(int64_t ms) {
  return {.readAtMs = ms, .recent = 1, .recentBytes = 2, .sequential = 3, .random = 4};
}

HeatOp heatOp(const tiering::HeatUpdates& updates) {
  return {tiering::encodeHeatUpdates(updates)};
}

TEMPLATE_TEST_CASE("a heat record counts until the table has the file", "[mds]", MemStore,
                   LmdbStore) {
  Fixture<TestType> fs;
  REQUIRE(fs.error(RaiseLevelOp{.floor = kLevelScale, .level = kLevelWriteBehind}) == 0);
  const InodeId file = fs.file(kRootInode, "file"), other = fs.file(kRootInode, "other");
  const auto heatOf = [&](InodeId inode) { return HeatReader(*fs.view()).find(inode); };
  REQUIRE(fs.error(heatOp({{file, heatAt(1)}, {other, heatAt(2)}})) == 0);
  CHECK_FALSE(fs.view()->hasAny(kTablesPrefix));
  const auto record = fs.content().at(heatKey(file));

  REQUIRE(fs.error(RaiseLevelOp{.floor = kLevelScale, .level = kLevelScale}) == 0);
  CHECK(heatOf(file) == heatAt(1));
  const InodeId missing{other.value + 100};
  REQUIRE(fs.error(heatOp({{file, heatAt(4)}, {missing, heatAt(5)}, {file, heatAt(3)}})) == 0);
  CHECK(heatOf(file) == heatAt(3));
  CHECK(heatOf(other) == heatAt(2));
  CHECK_FALSE(heatOf(missing));
  CHECK(fs.content().at(heatKey(file)) == record);
  REQUIRE(fs.error(SetAttrOp{.inode = file, .mask = kSetAtime, .atime = {7, 0}}) == 0);
  CHECK(heatOf(file) == heatAt(3));

  REQUIRE(fs.error(UnlinkOp{.parent = kRootInode, .name = "file"}) == 0);
  CHECK_FALSE(heatOf(file));
  CHECK_FALSE(fs.view()->hasAny(kTablesPrefix));
}

TEST_CASE("the heat of a shuffled epoch writes few pages", "[mds]") {
  constexpr uint64_t kFiles = 16 * tiering::kFilesPerReportMax;
  std::vector<int64_t> order(kFiles);
  std::iota(order.begin(), order.end(), 2);
  std::ranges::shuffle(order, std::mt19937_64(kFiles));
  MemStore store;
  PageCounter txn(store);
  TableEntries batch;
  for (const int64_t file : order) {
    batch.push_back(TableEntry::of({uint64_t(file)}, tiering::encodeHeat(heatAt(file))));
    if (batch.size() == tiering::kFilesPerReportMax)
      putInTable(txn, kFileHeatTable, std::exchange(batch, {}));
  }
  CHECK(txn.pages <= kFiles / 6);
  CHECK(txn.hasAny(tableTierPrefix(kFileHeatTable.id, 2)));
  HeatReader reader(txn);
  CHECK(std::ranges::all_of(
      order, [&](int64_t file) { return reader.find({uint64_t(file)}) == heatAt(file); }));
}

TEST_CASE("a repair removes corrupt chunks and the heat of missing inodes", "[mds]") {
  Fixture<MemStore> fs;
  REQUIRE(fs.error(RaiseLevelOp{.floor = kLevelScale, .level = kLevelScale}) == 0);
  const InodeId file = fs.file(kRootInode, "file"), missing{file.value + 100};
  {
    const auto txn = fs.store.begin();
    const auto heat = tiering::encodeHeat(heatAt(1));
    putInTable(*txn, kFileHeatTable, {TableEntry::of(file, heat), TableEntry::of(missing, heat)});
    txn->put(tableChunkKey(kFileHeatTable.id, 1, {UINT64_MAX}), "corrupt");
    txn->commit();
  }
  const auto problems = damageOf(*fs.view());
  CHECK(problems.size() == 2);
  for (const auto& problem : problems) REQUIRE(fs.error(problem.mend) == 0);
  CHECK(problemsOf(*fs.view()).empty());
  CHECK(HeatReader(*fs.view()).find(file) == heatAt(1));
}

}  // namespace trainfs::mds::tiered_table_test
