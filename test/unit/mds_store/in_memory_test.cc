// Snapshots that never wait for the disk, the record of recent changes, and the size of the map.
#include <catch2/catch_test_macros.hpp>
#include <cstring>
#include <string>
#include <vector>

#include "base/map_size.h"
#include "lib/cpp/seed.h"
#include "lib/cpp/temp_dir.h"
#include "lmdb/lmdb_tree.h"
#include "mds/state/model/keys.h"
#include "mds/state/model/records.h"
#include "mds/state/store/buffered_store.h"
#include "mds/state/store/lmdb_store.h"
#include "process/lmdb_pages.h"

namespace trainfs::mds::in_memory_test {

using Pairs = std::vector<std::pair<std::string, std::string>>;

void put(Store& store, std::string_view key, std::string_view value) {
  auto txn = store.begin();
  txn->put(key, value);
  txn->commit();
}

std::unique_ptr<LmdbStore> openFormatted(const test::TempDir& directory) {
  const LmdbOptions options{.mapBytes = kGiB, .create = true, .syncedCommits = false};
  put(*LmdbStore::open(directory.path(), options), kFormatVersionKey, encodeNumber(kFormatVersion));
  return LmdbStore::open(directory.path(), options);
}

std::string randomKey(test::Random& random) {
  std::string key = "z";
  for (size_t i = random.between(0, 7); i > 0; --i) key += "\0a\x7f\x80\xff"[random.between(0, 4)];
  return key.size() > 4 ? key + std::string(200, 'x') : key;  // long keys make a deep tree
}

Pairs scanned(const View& view, const std::string& from, const std::string& prefix, size_t most) {
  Pairs pairs;
  view.scan(from, prefix, [&](std::string_view key, std::string_view value) {
    pairs.emplace_back(key, value);
    return pairs.size() < most;
  });
  return pairs;
}

TEST_CASE("a snapshot in memory shows the same as LMDB's") {
  SEEDED(random);
  const test::TempDir directory;
  const auto store = openFormatted(directory);
  REQUIRE(store->knowsMemory());
  for (int round = 0; round < 10; ++round) {
    auto txn = store->begin();
    for (int i = 0; i < 400; ++i) {
      const size_t length = random.between(0, random.chance(5) ? 10'000 : 100);
      if (random.chance(25))
        txn->erase(randomKey(random));
      else
        txn->put(randomKey(random), std::string(length, static_cast<char>(i)));
    }
    txn->commit();
    const auto view = store->snapshotInMemory();
    const auto expected = store->begin();  // only a transaction reads through LMDB
    const Pairs all = scanned(*expected, "", "", SIZE_MAX);
    REQUIRE(scanned(*view, "", "", SIZE_MAX) == all);
    for (const auto& [key, value] : all) REQUIRE(view->get(key) == value);
    for (int i = 0; i < 100; ++i) {
      const auto key = randomKey(random);
      const auto prefix = key.substr(0, random.between(0, 4));
      REQUIRE(view->get(key) == expected->get(key));
      REQUIRE(scanned(*view, key, prefix, 30) == scanned(*expected, key, prefix, 30));
    }
    expected->put("zz", std::to_string(round));
    expected->commit();
    REQUIRE(scanned(*view, "", "", SIZE_MAX) == all);
  }
}

TEST_CASE("a tree asks for every page of a large value, and stops at a missing one") {
  const test::TempDir directory;
  const auto store = openFormatted(directory);
  const std::string value(100'000, 'v');
  put(*store, "large", value);
  const std::string file = directory.read("data.mdb");
  LmdbMeta meta{};
  LmdbMeta second{};
  std::memcpy(&meta, file.data(), sizeof meta);
  const size_t pageBytes = meta.tables[0].pad;
  std::memcpy(&second, file.data() + pageBytes, sizeof second);
  const uint64_t root = (second.transaction > meta.transaction ? second : meta).tables[1].root;
  std::vector<uint64_t> pages;
  const LmdbTree whole(file, pageBytes, root, [&](uint64_t page) {
    pages.push_back(page);
    return true;
  });
  REQUIRE(whole.get("large") == value);
  REQUIRE(pages.size() > value.size() / pageBytes + 1);
  for (const uint64_t missing : pages) {
    const LmdbTree tree(file, pageBytes, root, [&](uint64_t page) { return page != missing; });
    REQUIRE_THROWS_AS(tree.get("large"), NotInMemory);
    if (missing != root) REQUIRE(tree.get(kFormatVersionKey).has_value());
  }
}

TEST_CASE("recent changes affect only the reads of their keys") {
  const test::TempDir directory;
  const auto below = openFormatted(directory);
  BufferedStore store(*below);
  const RecentChanges& changes = *store.recentChanges();
  ReadSet set;
  set.addKey(inodeKey({7}));
  set.addPrefix(directoryPrefix({8}));
  set.finish();
  ReadSet all;
  all.addPrefix(kInodesPrefix);
  ReadSet accessTimes;
  accessTimes.addPrefix(tableTierPrefix('a', 0));

  uint64_t position = changes.position();
  REQUIRE_FALSE(changes.mayAffect(all, position));
  put(store, inodeKey({8}), "");
  REQUIRE(store.flush());
  REQUIRE_FALSE(changes.mayAffect(set, position));
  REQUIRE(changes.mayAffect(all, position));
  REQUIRE_FALSE(changes.mayAffect(accessTimes, position));
  put(store, tableChunkKey('a', 0, {9}), "");
  REQUIRE(changes.mayAffect(accessTimes, position));
  put(store, directoryPrefix({8}) + "new", "");
  REQUIRE(changes.mayAffect(set, position));

  auto txn = store.begin();
  txn->erase(inodeKey({7}));
  position = changes.position();  // of a snapshot that lacks the change
  txn->commit();
  REQUIRE(changes.mayAffect(set, position));

  position = changes.position();
  REQUIRE_FALSE(changes.mayAffect(set, position));
  txn = store.begin();
  txn->put(inodeKey({7}), "");
  for (size_t i = 0; i < RecentChanges::kChangesMax; ++i) txn->put(inodeKey({100}), "");
  txn->commit();
  REQUIRE(changes.mayAffect(set, position));
}

TEST_CASE("a store works with the automatic map size") {
  const test::TempDir directory;
  const uint64_t mapBytes = automaticMapBytes({directory.path()}).front();
  const auto store = LmdbStore::open(directory.path(), {.mapBytes = mapBytes, .create = true});
  put(*store, "key", "value");
  REQUIRE(store->makeRoom() == Room::kPlenty);
}

}  // namespace trainfs::mds::in_memory_test
