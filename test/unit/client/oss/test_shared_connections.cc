// A data client whose OSTs and MDTs share a connection.
#include <atomic>
#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <memory>
#include <vector>

#include "trainfs/protocol/feature_level.h"
#include "unit/client/fakes/data_client_fixture.h"
#include "unit/oss/several_osts.h"

namespace trainfs::client::shared_connections_test {

using oss::SeveralOsts;

struct SharingClient {
  explicit SharingClient(SeveralOsts& oss, FeatureLevel level = kLevelSharedConnections,
                         DataClientOptions options = {})
      : user(withDefaults(options)) {
    for (uint16_t mdt = 0; mdt < SeveralOsts::kMdts; ++mdt) {
      user.client->setMap(oss.map(mdt, level));
      user.client->setSession(SeveralOsts::sessionOf(mdt), 1);
    }
  }
  DataClientOptions withDefaults(DataClientOptions options) {
    options.workers = 1;
    options.localReads = false;
    options.statistics = &statistics;
    return options;
  }
  ObjectExtent place(uint16_t mdt, uint32_t ost) const {
    return {.object = {.inode = {(uint64_t{mdt} << 48) | 100}, .generation = 1},
            .chain = {ost},
            .lengthBytes = data.size()};
  }
  int write(uint16_t mdt, uint32_t ost) { return user.write(place(mdt, ost), data); }
  void writeEverywhere() {
    for (uint16_t mdt = 0; mdt < SeveralOsts::kMdts; ++mdt)
      for (uint32_t ost = 0; ost < SeveralOsts::kOsts; ++ost) REQUIRE(write(mdt, ost) == 0);
  }
  void startWrites(uint16_t mdt, uint32_t ost, uint32_t count) {
    started += count;
    for (uint32_t i = 0; i < count; ++i)
      user.client->write({{place(mdt, ost), data}},
                         [this](auto result) { written += result.ok() ? 1 : 0; });
  }
  // From now on, the writes of MDT 0 to OST 0 hang. One must have succeeded before.
  void hangWrites(SeveralOsts& oss) {
    ObjectRef object{place(0, 0).object, {0}};
    REQUIRE(user.wait([&](auto done) { user.client->sync({object}, done); }) == 0);
    oss.hangDisk(0);
  }
  bool allWritten() {
    return eventually([&] { return written == started; });
  }

  Statistics statistics;
  std::vector<std::byte> data = std::vector<std::byte>(200'000, std::byte{5});
  uint32_t started = 0;
  std::atomic<uint32_t> written{0};
  std::atomic<bool> reportedStale{false};
  Client user;
};

uint64_t writesExecuted(const SeveralOsts& oss, uint32_t ost) {
  return oss.statistics().osts[ost][static_cast<size_t>(BulkOp::kWrite)].timer.count;
}

TEST_CASE("an upgrade moves the channels to one connection and repeats no write", "[data_client]") {
  SeveralOsts oss;
  SharingClient client(oss, 0, {.inFlightPerConnection = 4});
  client.writeEverywhere();
  CHECK(client.statistics.dataConnections == SeveralOsts::kOsts * SeveralOsts::kMdts);
  client.hangWrites(oss);
  client.startWrites(0, 0, 10);
  ClusterMap delta;
  delta.featureLevel = kLevelSharedConnections;
  client.user.client->setMap(delta);
  client.startWrites(0, 0, 10);
  CHECK(client.write(1, 1) == 0);
  oss.resumeDisk();
  REQUIRE(client.allWritten());
  CHECK(writesExecuted(oss, 0) == client.started + SeveralOsts::kMdts);
  client.writeEverywhere();
  CHECK(eventually([&] { return client.statistics.dataConnections == 1; }));
  CHECK(client.user.client->isSettled());
  CHECK(client.write(0, 0) == EIO);
}

TEST_CASE("what fails on a shared connection does not stall the rest", "[data_client]") {
  SeveralOsts oss;
  SharingClient client(oss);
  client.writeEverywhere();
  auto othersWork = [&] {
    std::vector<std::byte> back;
    for (int i = 0; i < 5; ++i) {
      REQUIRE(client.write(0, 1) == 0);
      REQUIRE(client.user.read(client.place(0, 1), back) == 0);
      REQUIRE((back == client.data));
    }
    CHECK(client.written == 0);
  };
  SECTION("a disk hangs") {
    client.hangWrites(oss);
    client.startWrites(0, 0, 100);
    REQUIRE(eventually([&] { return client.statistics.dataRerouted > 0; }));
    othersWork();
    oss.resumeDisk();
  }
  SECTION("a lease lapses") {
    oss.endLease(0, 0);
    client.startWrites(0, 0, 10);
    othersWork();
    oss.registerAgain(0, 0);
  }
  SECTION("an MDS does not answer") {
    oss.hangMds();
    oss.registerAgain(1, 1);
    client.startWrites(1, 1, 10);
    othersWork();
    oss.resumeMds();
  }
  SECTION("a session is evicted") {
    client.user.client->onStaleSession([&] { client.reportedStale = true; });
    oss.fence(SeveralOsts::sessionOf(1), 1);
    client.startWrites(1, 1, 10);
    REQUIRE(eventually([&] { return client.reportedStale.load(); }));
    othersWork();
    client.user.client->setSession(SeveralOsts::sessionOf(1), 2);
  }
  CHECK(client.allWritten());
  CHECK(client.statistics.dataConnections == 1);
}

TEST_CASE("a soft mount times out on one OST and keeps using the others", "[data_client]") {
  SeveralOsts oss;
  {
    SharingClient hard(oss);
    hard.writeEverywhere();
    hard.hangWrites(oss);
  }
  SharingClient client(oss, kLevelSharedConnections, {.soft = true, .softTimeout = 300ms});
  // On a busy machine a write can time out before it is sent.
  REQUIRE(eventually([&] {
    CHECK(client.write(0, 0) == EIO);
    return oss.statistics().executing.value() > 0;
  }));
  CHECK(eventually([&] { return client.user.stat({{objectId(0), {1}}}).ok(); }));
  CHECK_FALSE(client.user.client->isSettled());
}

TEST_CASE("idle connections close, and requests that race with it succeed", "[data_client]") {
  SECTION("by the client") {
    SeveralOsts oss;
    SharingClient client(oss, kLevelSharedConnections, {.idleTimeout = 1ms});
    for (int i = 0; i < 20; ++i) client.writeEverywhere();
    CHECK(eventually([&] { return client.statistics.dataConnections == 0; }));
    CHECK(writesExecuted(oss, 0) == 20 * SeveralOsts::kMdts);
  }
  SECTION("by the OSS") {
    SeveralOsts oss({.idleTimeout = 0s});
    SharingClient client(oss, kLevelSharedConnections, {.idleTimeout = 1h});
    client.writeEverywhere();
    CHECK(eventually([&] { return client.statistics.dataConnections == 0; }));
    client.writeEverywhere();
  }
}

TEST_CASE("connections take turns at the client's limit", "[data_client]") {
  SeveralOsts oss;
  SharingClient client(oss, 0, {.connectionsMax = 2});
  for (uint32_t ost = 0; ost < SeveralOsts::kOsts; ++ost) client.startWrites(0, ost, 3);
  client.writeEverywhere();
  CHECK(client.allWritten());
  CHECK(client.statistics.dataConnections <= 2);
}

TEST_CASE("every fault of a server is survived on a shared connection", "[data_client]") {
  for (int fault = 1; fault < kFaults; ++fault) {
    INFO("fault " << fault);
    Random random(5);
    FakeOss oss(0, 1);
    Client client;
    ClusterMap map = mapOf({&oss});
    map.featureLevel = kLevelSharedConnections;
    client.client->setMap(map);
    client.client->setSession({1}, 1);
    auto data = randomBytes(random, kMiB + 5000);
    auto extent = extentOf(1, 777, data.size());
    oss.chooseFaults(faultOnce(BulkOp::kWrite, static_cast<Fault>(fault)));
    REQUIRE(client.write(extent, data) == 0);
    if (static_cast<Fault>(fault) == Fault::kBadSum) continue;  // of writes only
    oss.chooseFaults(faultOnce(BulkOp::kRead, static_cast<Fault>(fault)));
    std::vector<std::byte> back;
    REQUIRE(client.read(extent, back) == 0);
    REQUIRE((back == data));
  }
}

}  // namespace trainfs::client::shared_connections_test
