// A long snapshot shows one moment, and holds no snapshot of the store below between its views.
#include <kj/debug.h>

#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <list>
#include <thread>

#include "lib/cpp/mem_store.h"
#include "lib/cpp/seed.h"
#include "lib/cpp/temp_dir.h"
#include "mds/state/store/buffered_store.h"
#include "mds/state/store/lmdb_store.h"

namespace trainfs::mds::long_snapshot_test {

using Pairs = std::vector<std::pair<std::string, std::string>>;
constexpr uint64_t kRoomBytes = 128 * kKiB;  // for some eight changes

SavedValuesOptions savingIn(uint64_t memoryBytes) {
  return {.memoryBytes = memoryBytes, .openScratch = [] { return std::make_unique<MemStore>(); }};
}

void write(BufferedStore& store, const std::string& key, const std::string& value) {
  auto txn = store.begin();
  txn->put(key, value);
  txn->commit();
  store.flush();
}

std::string anyKey(test::Random& random) {
  std::string key;
  for (auto left = random.between(1, 4); left > 0; --left)
    key += std::string_view("\0a\xff", 3)[random.between(0, 2)];
  return key;
}

Pairs scanned(const View& view, const std::string& from, const std::string& prefix,
              size_t most = SIZE_MAX) {
  Pairs pairs;
  view.scan(from, prefix, [&](std::string_view key, std::string_view value) {
    pairs.emplace_back(key, value);
    return pairs.size() < most;
  });
  return pairs;
}

void changeBoth(Store& store, Store& model, test::Random& random) {
  const auto txn = store.begin();
  const auto modelTxn = model.begin();
  for (auto left = random.between(1, 4); left > 0; --left) {
    const auto key = anyKey(random);
    const auto value = random.chance(10) ? "" : std::to_string(random.between(0, 9999));
    const bool erases = random.chance(40);
    for (auto* each : {txn.get(), modelTxn.get()})
      erases ? each->erase(key) : each->put(key, value);
  }
  if (random.chance(10)) return;
  txn->commit();
  modelTxn->commit();
}

struct Reader {
  std::unique_ptr<LongSnapshot> snapshot;
  std::unique_ptr<View> model;
  std::unique_ptr<View> view = nullptr;  // sometimes kept across changes
  std::string from = {};
  Pairs copied = {};

  void compare(test::Random& random) {
    if (!view || random.chance(70)) view = snapshot->open();
    const auto key = std::max(from, anyKey(random));
    REQUIRE(view->get(key) == model->get(key));
    const auto prefix = key.substr(0, random.between(0, key.size()));
    const auto most = random.between(1, 12);
    REQUIRE(scanned(*view, key, prefix, most) == scanned(*model, key, prefix, most));
  }

  // Returns whether there is more.
  bool copySome(uint64_t keys) {
    std::optional<std::string> next;
    snapshot->open()->walk(from, [&](std::string_view key, std::optional<std::string_view> value) {
      if (keys-- == 0) next = key;
      if (!next && value) copied.emplace_back(key, *value);
      return !next;
    });
    if (next) snapshot->skipTo(from = *next);
    return next.has_value();
  }
};

TEST_CASE("long snapshots show what snapshots of a store in memory do", "[mds]") {
  SEEDED(random);
  for (const uint64_t memoryBytes : {uint64_t{0}, uint64_t{2000}, uint64_t{kMiB}}) {
    MemStore below;
    MemStore model;
    BufferedStore store(below, kRoomBytes, savingIn(memoryBytes));
    std::list<Reader> readers;
    for (int round = 0; round < 2000; ++round) {
      changeBoth(store, model, random);
      if (random.chance(10)) REQUIRE(store.flush());
      if (readers.size() < 3 && random.chance(5))
        readers.push_back({store.longSnapshot(), model.snapshot()});
      readers.remove_if([&](Reader& reader) {
        reader.compare(random);
        if (random.chance(80) || reader.copySome(random.between(1, 8))) return false;
        REQUIRE(reader.copied == scanned(*reader.model, "", ""));
        return true;
      });
    }
  }
}

TEST_CASE("a long snapshot is of one moment while another thread writes", "[mds]") {
  MemStore below;
  BufferedStore store(below, kRoomBytes, savingIn(300));
  std::atomic<bool> isDone = false;
  std::thread writer([&] {
    for (int round = 0; round < 3000; ++round) {
      const auto txn = store.begin();
      for (const char* key : {"a", "b", "c", "d"}) txn->put(key, std::to_string(round));
      txn->commit();
    }
    isDone = true;
  });
  bool isSame = true;
  while (!isDone) {
    const auto snapshot = store.longSnapshot();
    const std::string first(snapshot->open()->get("a").value_or(""));
    for (const char* key : {"b", "c", "d", "a"})
      if (snapshot->open()->get(key).value_or("") != first) isSame = false;
  }
  writer.join();
  CHECK(isSame);
}

TEST_CASE("LMDB reuses its pages under a long snapshot", "[mds]") {
  const test::TempDir directory;
  const test::TempDir scratch;
  const LmdbOptions options{.mapBytes = kGiB, .create = true, .syncedCommits = false};
  const auto below = LmdbStore::open(directory.path(), options);
  BufferedStore store(*below, kRoomBytes,
                      {100 * kKiB, [&] { return LmdbStore::open(scratch.path(), options); }});
  const auto writeAll = [&](char letter) {
    for (int i = 0; i < 20; ++i) write(store, std::to_string(i), std::string(50'000, letter));
  };
  writeAll('a');
  const auto before = scanned(*store.snapshot(), "", "");
  const auto snapshot = store.longSnapshot();
  for (char letter = 'b'; letter <= 'z'; ++letter) writeAll(letter);
  CHECK(below->fileBytes() < 8 * kMiB);
  CHECK((scanned(*snapshot->open(), "", "") == before));
}

TEST_CASE("a long snapshot that finds no space fails, and the store goes on", "[mds]") {
  struct FullStore final : Store {
    std::unique_ptr<View> snapshot() override { return content.snapshot(); }
    std::unique_ptr<Txn> begin() override { return content.begin(); }
    Room makeRoom() override { return Room::kNone; }
    MemStore content;
  };
  SavedValuesOptions saving{.memoryBytes = 1};
  SECTION("without a scratch store") {}
  SECTION("with a full one") {
    saving.openScratch = [] { return std::make_unique<FullStore>(); };
  }
  SECTION("with one that cannot be opened") {
    saving.openScratch = []() -> std::unique_ptr<Store> { throw std::runtime_error("no disk"); };
  }
  MemStore below;
  BufferedStore store(below, kRoomBytes, saving);
  const auto failing = store.longSnapshot();
  const auto ahead = store.longSnapshot();
  ahead->skipTo("c");
  write(store, "a", "1");
  CHECK_FALSE(failing->open()->get("a"));
  write(store, "b", "2");
  CHECK_THROWS_AS(failing->open(), kj::Exception);
  write(store, "c", "3");
  CHECK_FALSE(ahead->open()->get("c"));
  CHECK(scanned(*below.snapshot(), "", "").size() == 3);
}

}  // namespace trainfs::mds::long_snapshot_test
