// What the MDS sends when there are many clients and OSTs. The tests count calls and bytes.
#include <catch2/catch_test_macros.hpp>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "fixture.h"
#include "protocol/hello.h"
#include "protocol/map_update.h"

namespace trainfs::mds::test::crowd_test {

struct CrowdClient {
  void take(rpc::MapUpdate::Reader update) {
    version = update.getVersion();
    digest = update.getDigest();
    whole = update.getWhole();
    bytes = update.getChanges().size();
    changes = decodeMapChanges(update.getChanges());
  }

  std::optional<rpc::Session::Client> session;
  uint64_t id = 0, version = 0, digest = 0;
  uint32_t epoch = 0;
  size_t updates = 0;
  // Of the last update.
  bool whole = false;
  size_t bytes = 0;
  MapChanges changes;

  bool refusesDeltas = false, holdsReplies = false;
  kj::Own<kj::PromiseFulfiller<void>> held;
};

class CrowdCallback final : public rpc::ClientCallback::Server {
 public:
  explicit CrowdCallback(CrowdClient& client) : client_(client) {}

  kj::Promise<void> mapUpdated(MapUpdatedContext context) override {
    auto update = context.getParams().getUpdate();
    ++client_.updates;
    if (client_.refusesDeltas && !update.getWhole()) return KJ_EXCEPTION(FAILED, "refused");
    CHECK(update.getBase() == (update.getWhole() ? 0 : client_.version));
    client_.take(update);
    if (!client_.holdsReplies) return kj::READY_NOW;
    auto reply = kj::newPromiseAndFulfiller<void>();
    client_.held = kj::mv(reply.fulfiller);
    return kj::mv(reply.promise);
  }

 private:
  CrowdClient& client_;
};

struct FenceLog {
  size_t calls = 0;
  std::set<uint64_t> sessions;
};

class CrowdOss final : public rpc::OssControl::Server {
 public:
  explicit CrowdOss(FenceLog& log) : log_(log) {}

  kj::Promise<void> fenceMany(FenceManyContext context) override {
    ++log_.calls;
    for (auto each : context.getParams().getSessions()) log_.sessions.insert(each.getSession());
    return kj::READY_NOW;
  }

 private:
  FenceLog& log_;
};

// All clients and OSTs share one connection, to spare descriptors.
struct Crowd {
  static constexpr uint32_t kOstsPerOss = 4;

  Crowd() {
    fixture.options.ostTerm = 1000 * kj::SECONDS;
    fixture.options.idleMax = 1000 * kj::SECONDS;
    restart();
  }
  ~Crowd() { disconnect(); }

  void disconnect() {
    for (auto& client : clients) client.session.reset();
    leases.clear();
    connection = nullptr;
  }
  void restart() {
    disconnect();
    fixture.restart();
    connection = std::make_unique<Connection>(fixture);
    makeHelloRequest(connection->mds).send().wait(fixture.io.waitScope);
  }

  // Opens or resumes.
  void open(CrowdClient& client) {
    auto call = connection->mds.openSessionRequest();
    auto request = call.initRequest();
    request.setFsname("trainfs");
    request.setCallback(kj::heap<CrowdCallback>(client));
    request.setResumeId(client.id);
    request.setResumeEpoch(client.epoch);
    request.setTakesMapUpdates(true);
    request.setMapDigest(client.digest);
    auto response = call.send().wait(fixture.io.waitScope);
    auto opened = response.getOpened();
    REQUIRE(opened.getError() == 0);
    REQUIRE(!opened.hasMap());
    client.session = opened.getSession();
    client.id = opened.getId();
    client.epoch = opened.getEpoch();
    client.take(opened.getMapUpdate());
  }
  void addClients(size_t count) {
    for (size_t i = 0; i < count; ++i) open(clients.emplace_back());
  }

  void registerOst(uint32_t index) {
    auto call = connection->mds.registerOstRequest();
    auto request = call.initRequest();
    request.setFsname("trainfs");
    request.setIndex(index);
    request.setUuid("uuid-" + std::to_string(index));
    request.initPorts(1).set(0, 7180);
    request.setStart(1);
    request.setServer(1 + index / kOstsPerOss);
    request.initStats().setTotalBytes(kGiB);
    call.setControl(kj::heap<CrowdOss>(fences[index / kOstsPerOss]));
    auto response = call.send().wait(fixture.io.waitScope);
    REQUIRE(response.getError() == 0);
    leases.insert_or_assign(index, response.getLease());
  }
  void registerOsts(uint32_t count) {
    for (uint32_t index = 0; index < count; ++index) registerOst(index);
  }

  Core& core() { return fixture.server->core(); }
  void advanceUntil(const std::function<bool()>& condition) {
    fixture.until([&] {
      if (condition()) return true;
      fixture.advance(250 * kj::MILLISECONDS);
      return false;
    });
  }
  void awaitMaps() {
    for (auto& client : clients)
      advanceUntil([&] { return client.version == core().osts.version(); });
  }

  Fixture fixture;
  std::deque<CrowdClient> clients;
  std::map<uint32_t, FenceLog> fences;  // by OSS
  std::unique_ptr<Connection> connection;
  std::map<uint32_t, rpc::OstLease::Client> leases;
};

TEST_CASE("a burst of registrations costs each client two map updates") {
  Crowd crowd;
  crowd.addClients(300);
  crowd.registerOsts(100);
  crowd.awaitMaps();
  for (auto& client : crowd.clients) REQUIRE(client.updates <= 2);

  crowd.leases.erase(7);
  crowd.fixture.until([&] { return !crowd.core().osts.find(7)->active; });
  crowd.awaitMaps();
  for (auto& client : crowd.clients) {
    REQUIRE(client.changes.down == std::vector<uint32_t>{7});
    REQUIRE(client.bytes < 64);
  }
  auto stats = crowd.clients[0].session->statfsRequest().send().wait(crowd.fixture.io.waitScope);
  CHECK(stats.getStats().getTotalBytes() == 99 * kGiB);
}

TEST_CASE("a client has one map update in flight, and gets a whole map if it refuses one") {
  Crowd crowd;
  crowd.addClients(1);
  auto& client = crowd.clients[0];
  client.holdsReplies = true;
  crowd.registerOsts(10);
  crowd.fixture.until([&] { return client.updates != 0; });
  crowd.fixture.settle();
  CHECK(client.updates == 1);
  client.holdsReplies = false;
  client.held->fulfill();
  crowd.awaitMaps();
  CHECK(client.updates == 2);
  CHECK(client.changes.osts.size() == 9);

  client.refusesDeltas = true;
  crowd.registerOst(10);
  crowd.awaitMaps();
  CHECK(client.whole);
  CHECK(client.changes.osts.size() == 11);
}

TEST_CASE("clients that resume at a new leader get only the OST addresses that changed") {
  Crowd crowd;
  crowd.registerOsts(100);
  crowd.addClients(20);
  CHECK(crowd.clients[0].whole);
  crowd.restart();
  crowd.registerOst(100);
  for (auto& client : crowd.clients) {
    crowd.open(client);
    REQUIRE(!client.whole);
    REQUIRE(client.changes.osts.size() == 1);
    REQUIRE(client.changes.down.size() == 100);
  }
  crowd.registerOsts(100);
  crowd.awaitMaps();
  for (auto& client : crowd.clients) REQUIRE(client.changes.osts.empty());
}

TEST_CASE("a settled session ends without a fence, even while an OST is down") {
  Crowd crowd;
  crowd.registerOsts(8);
  crowd.addClients(20);
  for (uint32_t index = 0; index < Crowd::kOstsPerOss; ++index) crowd.leases.erase(index);
  for (auto& client : crowd.clients) {
    auto request = client.session->endRequest();
    request.setSettled(true);
    auto ended = request.send();
    crowd.fixture.until([&] { return ended.poll(crowd.fixture.io.waitScope); });
  }
  CHECK(crowd.core().clients.sessions.size() == 0);
  for (auto& [oss, log] : crowd.fences) CHECK(log.calls == 0);
}

TEST_CASE("the sessions of a dead job are fenced with a few calls per OSS") {
  Crowd crowd;
  crowd.registerOsts(80);
  crowd.addClients(300);
  crowd.advanceUntil([&] { return crowd.core().clients.sessions.size() == 0; });
  for (auto& [oss, log] : crowd.fences) {
    CHECK(log.sessions.size() == 300);
    CHECK(log.calls <= 2);
  }
}

TEST_CASE("an OSS checks many sessions in one call") {
  Crowd crowd;
  crowd.registerOsts(1);
  crowd.addClients(3);
  auto request = crowd.leases.at(0).checkSessionsRequest();
  auto sessions = request.initSessions(3);
  for (uint32_t i = 0; i < 3; ++i) {
    sessions[i].setSession(crowd.clients[i].id);
    sessions[i].setEpoch(crowd.clients[i].epoch + (i == 1 ? 1 : 0));
  }
  auto response = request.send().wait(crowd.fixture.io.waitScope);
  auto valid = response.getValid();
  REQUIRE(valid.size() == 3);
  CHECK((valid[0] && !valid[1] && valid[2]));
}

TEST_CASE("an OST keeps its lease through a stall of the MDS") {
  Fixture fixture;
  OstClient ost(fixture, 0);
  REQUIRE(ost.registerOst() == 0);
  fixture.timer.advanceTo(fixture.timer.now() + 3 * fixture.options.ostTerm);
  fixture.server->core().osts.expire(3 * fixture.options.ostTerm);
  fixture.settle();
  CHECK(fixture.server->core().osts.find(0)->active);
  fixture.advance(2 * fixture.options.ostTerm);
  CHECK(!fixture.server->core().osts.find(0)->active);
}

}  // namespace trainfs::mds::test::crowd_test
