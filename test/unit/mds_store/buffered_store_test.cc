// What waits in memory above a store: nobody can tell, but for how often that one is written.
#include "mds/state/store/buffered_store.h"

#include <kj/debug.h>

#include <deque>

#include "lib/cpp/seed.h"
#include "unit/mds/fixture.h"

namespace trainfs::mds::buffered_store_test {

constexpr uint64_t kRoomBytes = 512 * kKiB;  // for some thirty changes

// Counts its transactions, and refuses them while it has no room.
struct WatchedStore final : Store {
  std::unique_ptr<View> snapshot() override { return content.snapshot(); }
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

}  // namespace trainfs::mds::buffered_store_test
