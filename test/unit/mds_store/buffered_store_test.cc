// What waits in memory above a store: nobody can tell, but for how often that one is written.
#include "mds/state/store/buffered_store.h"

#include <kj/debug.h>

#include <deque>
#include <thread>

#include "lib/cpp/seed.h"
#include "unit/mds/fixture.h"

namespace trainfs::mds::buffered_store_test {

constexpr uint64_t kRoomBytes = 512 * kKiB;  // for some thirty changes

// The key "cold" is not in memory.
struct InMemoryView final : View {
  std::optional<std::string_view> get(std::string_view key) const override {
    if (key == "cold") throw NotInMemory();
    return all->get(key);
  }
  void scan(std::string_view from, std::string_view prefix, const Visit& visit) const override {
    all->scan(from, prefix, visit);
  }
  std::unique_ptr<View> all;
};

// Counts its transactions, and refuses them while it has no room.
struct WatchedStore final : Store {
  std::unique_ptr<View> snapshot() override { return content.snapshot(); }
  std::unique_ptr<View> snapshotInMemory() override {
    auto view = std::make_unique<InMemoryView>();
    view->all = content.snapshot();
    return view;
  }
  std::unique_ptr<Txn> begin() override {
    if (room == Room::kNone) kj::throwFatalException(KJ_EXCEPTION(OVERLOADED, "full"));
    ++transactions;
    return content.begin();
  }
  Room makeRoom() override { return room; }
  uint64_t spareBytes() const override { return room == Room::kPlenty ? spare : 0; }

  MemStore content;
  Room room = Room::kPlenty;
  uint64_t spare = kGiB;
  size_t transactions = 0;
};

void commitOne(Store& store, const std::string& key, const std::string& value = "value") {
  auto txn = store.begin();
  txn->put(key, value);
  txn->commit();
}

std::string anyKey(test::Random& random) {
  std::string key;
  for (auto left = random.between(1, 3); left > 0; --left) key += "ab\xff"[random.between(0, 2)];
  return key;
}

void requireSame(const View& view, const View& model, test::Random& random) {
  auto key = anyKey(random);
  REQUIRE(view.get(key) == model.get(key));
  auto prefix = key.substr(0, random.between(0, key.size()));
  auto scan = [&, most = random.between(1, 12)](const View& one) {
    std::vector<std::pair<std::string, std::string>> seen;
    one.scan(key, prefix, [&](std::string_view key, std::string_view value) {
      seen.emplace_back(key, value);
      return seen.size() < most;
    });
    return seen;
  };
  REQUIRE(scan(view) == scan(model));
}

void changeBoth(Txn& txn, Txn& model, test::Random& random) {
  auto key = anyKey(random);
  auto value = random.chance(10) ? "" : std::to_string(random.between(0, 9999));
  bool erases = random.chance(40);
  for (auto* each : {&txn, &model}) erases ? each->erase(key) : each->put(key, value);
  requireSame(txn, model, random);
}

TEST_CASE("a buffered store shows what one without a buffer does, also to old snapshots", "[mds]") {
  SEEDED(random);
  MemStore below, model;
  BufferedStore store(below, kRoomBytes);
  std::deque<std::pair<std::unique_ptr<View>, std::unique_ptr<View>>> snapshots;
  for (int round = 0; round < 500; ++round) {
    {
      auto txn = store.begin(), modelTxn = model.begin();
      for (auto left = random.between(0, 8); left > 0; --left) changeBoth(*txn, *modelTxn, random);
      snapshots.emplace_back(store.snapshot(), model.snapshot());
      if (random.chance(80)) txn->commit(), modelTxn->commit();
    }
    if (snapshots.size() > 8) snapshots.pop_front();
    for (auto& [view, modelView] : snapshots) requireSame(*view, *modelView, random);
    if (!random.chance(5)) continue;
    REQUIRE(store.flush());
    REQUIRE(contentOf(*below.snapshot()) == contentOf(*model.snapshot()));
  }
}

TEST_CASE("small transactions share one of the store below, and large ones do not wait", "[mds]") {
  WatchedStore below;
  BufferedStore store(below, kRoomBytes);
  for (int i = 0; i < 100; ++i) commitOne(store, std::to_string(i));
  CHECK(below.transactions == 3);
  commitOne(store, "large", std::string(kRoomBytes, 'v'));
  CHECK(store.makeRoom() == Room::kPlenty);
  CHECK(contentOf(*below.snapshot()).size() == 101);
}

TEST_CASE("no more waits above a store than it can spare", "[mds]") {
  WatchedStore below;
  BufferedStore store(below, kRoomBytes);
  commitOne(store, "first");
  below.spare = kKiB;
  CHECK(store.makeRoom() == Room::kPlenty);
  CHECK(below.snapshot()->get("first") == "value");
  commitOne(store, "key");
  below.room = Room::kReserve;
  CHECK(store.makeRoom() == Room::kReserve);
  CHECK(below.snapshot()->get("key") == "value");
}

TEST_CASE("what does not fit into the store below is kept, and does not grow", "[mds]") {
  WatchedStore below;
  BufferedStore store(below, kRoomBytes);
  below.room = Room::kNone;
  commitOne(store, "large", std::string(kRoomBytes, 'v'));
  CHECK(!store.flush());
  CHECK(store.makeRoom() == Room::kNone);
  CHECK_THROWS_AS(store.begin(), kj::Exception);
  CHECK(store.snapshot()->get("large").has_value());
  below.room = Room::kPlenty;
  commitOne(store, "key");
  CHECK(below.snapshot()->get("large").has_value());
}

TEST_CASE("a short transaction begins only while it needs nothing of the store below", "[mds]") {
  WatchedStore below;
  BufferedStore store(below);
  CHECK(store.beginShort() == nullptr);
  store.makeRoom();
  int committed = 0;
  while (const auto txn = store.beginShort()) {
    txn->put(std::to_string(committed++), "value");
    txn->commit();
  }
  CHECK(committed > 900);
  CHECK(below.transactions == 0);
  CHECK(store.snapshot()->get("0") == "value");

  REQUIRE(store.flush());
  CHECK(store.beginShort() == nullptr);  // that may have used up the room
  store.makeRoom();
  CHECK(store.beginShort() != nullptr);
  {
    const auto other = store.begin();
    std::thread([&] { committed = store.beginShort() != nullptr ? 1 : 0; }).join();
    CHECK(committed == 0);
  }
  below.room = Room::kReserve;
  store.makeRoom();
  CHECK(store.beginShort() == nullptr);
}

TEST_CASE("a short transaction that has failed cannot commit, and leaves no trace", "[mds]") {
  WatchedStore below;
  for (size_t i = 0; i <= BufferedStore::kShortRecordsMax; ++i) commitOne(below, std::to_string(i));
  BufferedStore store(below);
  store.makeRoom();
  auto txn = store.beginShort();
  txn->put("new", "value");
  SECTION("it needs the disk") {
    CHECK_THROWS_AS(txn->get("cold"), NotInMemory);
  }
  SECTION("it reads too much") {
    CHECK_THROWS(txn->forEach("", [](auto, auto) {}));
  }
  SECTION("it fills the buffer") {
    txn->put("large", std::string(BufferedStore::kRoomBytesDefault, 'v'));
  }
  CHECK_THROWS(txn->commit());
  txn = nullptr;
  CHECK(!store.begin()->get("new").has_value());
  CHECK(store.changesDigest() == 0);
}

}  // namespace trainfs::mds::buffered_store_test
