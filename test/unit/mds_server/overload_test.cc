// What the MDS does for OSTs that are slow, and for clients with a partial cluster map.
#include <catch2/catch_test_macros.hpp>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "fixture.h"
#include "mds/replica/raft/election_patience.h"
#include "mds/server/service/core.h"
#include "mds/state/ops/state_machine.h"
#include "protocol/hello.h"
#include "protocol/map_update.h"

namespace trainfs::overload_test {

using namespace trainfs::mds;
using namespace trainfs::mds::test;

class UpdateRecorder final : public rpc::ClientCallback::Server {
 public:
  explicit UpdateRecorder(std::vector<MapChanges>& updates) : updates_(updates) {}
  kj::Promise<void> mapUpdated(MapUpdatedContext context) override {
    updates_.push_back(decodeMapChanges(context.getParams().getUpdate().getChanges()));
    return kj::READY_NOW;
  }

 private:
  std::vector<MapChanges>& updates_;
};

// OSTs on nodes of their own, which register over one connection.
struct DenseCluster {
  struct Lease {
    rpc::OstLease::Client client = nullptr;
    uint64_t registration = 0;
  };

  explicit DenseCluster(uint32_t osts) {
    fixture.stop();
    auto txn = fixture.store.begin();
    setFeatureLevels(*txn, {kLevelReplication, kLevelReplication});
    txn->commit();
    txn.reset();
    fixture.start();
    connect();
    for (uint32_t index = 0; index < osts; ++index) registerOst(index);
  }
  void connect() {
    leases.clear();
    connection = std::make_unique<Connection>(fixture, true);
    makeHelloRequest(connection->mds).send().wait(fixture.io.waitScope);
  }
  void registerOst(uint32_t index, uint64_t server = 1) {
    auto request = connection->mds.registerOstRequest();
    auto in = request.initRequest();
    in.setFsname("trainfs");
    in.setIndex(index);
    in.setUuid("uuid-" + std::to_string(index));
    in.setNode("node" + std::to_string(index));
    in.initPorts(1).set(0, 7180);
    in.setStart(1);
    in.setServer(server);
    request.setControl(kj::heap<FakeOst>(std::make_shared<FakeOst::Notes>()));
    auto reply = request.send().wait(fixture.io.waitScope);
    REQUIRE(reply.getError() == 0);
    leases[index] = {reply.getLease(), reply.getRegistration()};
  }
  // Returns the OSTs whose leases were renewed.
  std::vector<uint32_t> renew(const std::vector<uint32_t>& osts) {
    auto request = leases.at(0).client.renewRequest();
    auto batch = request.initBatch(osts.size());
    for (uint32_t i = 0; i < batch.size(); ++i) {
      batch[i].setIndex(osts[i]);
      batch[i].setRegistration(leases[osts[i]].registration);
    }
    const auto reply = request.send().wait(fixture.io.waitScope);
    std::vector<uint32_t> renewed;
    for (uint32_t i = 0; i < osts.size(); ++i)
      if (reply.getChainVersions()[i] != 0) renewed.push_back(osts[i]);
    return renewed;
  }
  OstTable& table() { return fixture.server->core().osts; }
  void passQuarters(int quarters) { fixture.advance(fixture.options.ostTerm * quarters / 4); }

  Fixture fixture;
  std::unique_ptr<Connection> connection;
  std::map<uint32_t, Lease> leases;
};

using Indexes = std::vector<uint32_t>;

TEST_CASE("one call renews the leases of an OSS, but none that has ended or is another's") {
  DenseCluster cluster(3);
  cluster.registerOst(3, 2);
  cluster.passQuarters(3);
  CHECK(cluster.renew({1, 2, 3, 9}) == Indexes{1, 2});
  cluster.passQuarters(2);
  CHECK(!cluster.table().find(0)->active);
  ++cluster.leases[2].registration;
  CHECK(cluster.renew({0, 1, 2}) == Indexes{1});
}

TEST_CASE("an OSS that hangs again and again loses its lease as fast as the first time") {
  DenseCluster cluster(1);
  for (int hangs = 0; hangs < 3; ++hangs) {
    cluster.passQuarters(5);
    REQUIRE(!cluster.table().find(0)->active);
    cluster.registerOst(0);
  }
}

TEST_CASE("one of several slow OSSs gets longer the next time, unless its connection closes") {
  DenseCluster cluster(1);
  cluster.registerOst(1, 2);
  cluster.passQuarters(5);
  REQUIRE(!cluster.table().find(0)->active);
  cluster.registerOst(0);
  cluster.passQuarters(6);
  CHECK(cluster.renew({0}) == Indexes{0});
  cluster.passQuarters(9);
  CHECK(!cluster.table().find(0)->active);
  cluster.registerOst(0);
  cluster.connect();
  cluster.fixture.until([&] { return !cluster.table().find(0)->active; });
  CHECK(cluster.table().find(0)->leaseUntil <=
        cluster.fixture.timer.now() + cluster.fixture.options.ostTerm);
}

TEST_CASE("slow registrations with a new leader cost no log entry and no epoch") {
  constexpr uint32_t kOsts = 12;
  DenseCluster cluster(kOsts);
  cluster.table().wantChains("", 3);
  cluster.fixture.until([&] { return !cluster.table().map().chains.empty(); });
  cluster.fixture.restart();
  cluster.connect();
  const auto chains = cluster.table().map().chains;
  Indexes back;
  for (uint32_t index = 0; index < kOsts; ++index) {
    cluster.fixture.advance(cluster.fixture.options.ostTerm / 8);
    const uint64_t applied = cluster.fixture.log->appliedIndex();
    cluster.registerOst(index);
    CHECK(cluster.fixture.log->appliedIndex() == applied);
    back.push_back(index);
    CHECK(cluster.renew(back) == back);
  }
  for (const auto& row : chains) CHECK(*cluster.table().chain(row.id) == row);
}

TEST_CASE("the election timeout grows only while timers are often late") {
  using namespace std::chrono_literals;
  ElectionPatience patience(1s, 4);
  for (const auto now : {10s, 20s, 30s}) CHECK(patience.noteTimer(now, 9s) == 1s);
  CHECK(patience.noteTimer(31s, 100ms) == 1s);
  CHECK(patience.noteTimer(32s, 250ms) == 2s);
  CHECK(patience.noteTimer(40s, 2s) == 4s);
  CHECK(patience.noteTimer(100s, 0ms) == 1s);
}

ChainRow rowOf(uint32_t number, uint32_t epoch, const Indexes& osts) {
  ChainRow row{.id = replicatedChain(3, number), .epoch = epoch};
  for (const uint32_t ost : osts)
    row.members.push_back({.ost = ost, .state = MemberState::kServing, .complete = true});
  return row;
}

Indexes ostsIn(const MapChanges& changes) {
  Indexes indexes;
  for (const auto& ost : changes.osts) indexes.push_back(ost.index);
  return indexes;
}

// A session on node7 of a file system with 70 OSTs and 3,000 chains.
struct PartialSession {
  explicit PartialSession(const Indexes& used = {}) {
    std::vector<ChainRow> rows;
    for (uint32_t number = 0; number < 3000; ++number) rows.push_back(rowOf(number, 1, {1, 2, 3}));
    cluster.table().setChains(std::move(rows));
    auto request = connection.mds.openSessionRequest();
    auto in = request.initRequest();
    in.setFsname("trainfs");
    in.setNode("node7");
    in.setCallback(kj::heap<UpdateRecorder>(updates));
    in.setTakesMapUpdates(true);
    in.setTakesPartialMap(true);
    in.setUsedChains(kj::arrayPtr(used.data(), used.size()));
    makeHelloRequest(connection.mds).send().wait(cluster.fixture.io.waitScope);
    auto reply = request.send().wait(cluster.fixture.io.waitScope);
    REQUIRE(reply.getOpened().getMapUpdate().getPartial());
    CHECK(reply.getOpened().getMapUpdate().getOstCount() == 70);
    id = {reply.getOpened().getId()};
    session = reply.getOpened().getSession();
    first = decodeMapChanges(reply.getOpened().getMapUpdate().getChanges());
  }
  void use(const Indexes& chains) {
    auto request = session.useChainsRequest();
    request.setChains(kj::arrayPtr(chains.data(), chains.size()));
    request.send().wait(cluster.fixture.io.waitScope);
  }
  void change(ChainRow row) { cluster.table().setChains({std::move(row)}); }
  std::vector<MapChanges> take() {
    cluster.fixture.settle();
    return std::exchange(updates, {});
  }
  MapPublisher& maps() { return cluster.fixture.server->core().service.maps(); }

  std::vector<MapChanges> updates;
  DenseCluster cluster{70};
  Connection connection{cluster.fixture, true};
  rpc::Session::Client session = nullptr;
  SessionId id;
  MapChanges first;
};

TEST_CASE("a mount that resumes gets only the chains that it lacks") {
  DenseCluster cluster(12);
  cluster.table().wantChains("", 3);
  cluster.fixture.until([&] { return !cluster.table().map().chains.empty(); });
  std::vector<MapChanges> updates;
  uint64_t digest = 0;
  const auto chainsInReply = [&] {
    auto request = cluster.connection->mds.openSessionRequest();
    auto in = request.initRequest();
    in.setFsname("trainfs");
    in.setCallback(kj::heap<UpdateRecorder>(updates));
    in.setTakesMapUpdates(true);
    in.setChainDigest(digest);
    const auto reply = request.send().wait(cluster.fixture.io.waitScope);
    REQUIRE(reply.getOpened().getError() == 0);
    digest = reply.getOpened().getMapUpdate().getChainDigest();
    return decodeMapChanges(reply.getOpened().getMapUpdate().getChanges()).chains;
  };
  cluster.fixture.restart();
  cluster.connect();
  CHECK(chainsInReply() == cluster.table().map().chains);

  cluster.fixture.restart();
  cluster.connect();
  CHECK(chainsInReply().empty());

  cluster.table().setChains({rowOf(5000, 1, {1, 2, 3})});
  CHECK(chainsInReply() == std::vector{rowOf(5000, 1, {1, 2, 3})});
  ++digest;
  CHECK(chainsInReply() == cluster.table().map().chains);
}

TEST_CASE("a partial map has what the client uses, and follows only that") {
  PartialSession client({replicatedChain(3, 4).value});
  CHECK(client.first.chains == std::vector{rowOf(4, 1, {1, 2, 3})});
  CHECK(ostsIn(client.first) == Indexes{1, 2, 3, 7});

  client.change(rowOf(5, 2, {1, 2, 9}));
  client.use({replicatedChain(3, 4).value});
  CHECK(client.take().empty());

  client.use({replicatedChain(3, 5).value, 20});
  auto updates = client.take();
  REQUIRE(updates.size() == 1);
  CHECK(updates[0].chains == std::vector{rowOf(5, 2, {1, 2, 9})});
  CHECK(ostsIn(updates[0]) == Indexes{9, 20});

  client.maps().setPaused(client.id, true);
  for (const uint32_t epoch : {2, 3}) client.change(rowOf(4, epoch, {1, 2, 11}));
  CHECK(client.take().empty());
  client.maps().setPaused(client.id, false);
  updates = client.take();
  REQUIRE(updates.size() == 1);
  CHECK(updates[0].chains == std::vector{rowOf(4, 3, {1, 2, 11})});
  CHECK(ostsIn(updates[0]) == Indexes{11});
}

TEST_CASE("a chain that does not exist yet arrives later, and heavy use brings the whole map") {
  PartialSession client;
  CHECK(client.first.chains.empty());
  client.use({replicatedChain(3, 5000).value});
  client.take();
  client.change(rowOf(5000, 1, {1, 2, 3}));
  auto updates = client.take();
  REQUIRE(updates.size() == 1);
  CHECK(updates[0].chains.size() == 1);

  Indexes many;
  for (uint32_t number = 0; number < MapInterest::kEntriesMax; ++number)
    many.push_back(replicatedChain(3, number).value);
  client.use(many);
  client.cluster.fixture.until([&] { return !client.updates.empty(); });
  CHECK(client.updates[0].chains.size() == 3001);
  CHECK(client.updates[0].osts.size() == 70);
}

}  // namespace trainfs::overload_test
