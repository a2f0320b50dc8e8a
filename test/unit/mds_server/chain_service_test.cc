// The chain table of MDT0 as OSTs and other MDTs see it over RPC.
#include <catch2/catch_test_macros.hpp>
#include <map>
#include <memory>

#include "fixture.h"
#include "mds/cluster/replication/chain_follower.h"
#include "mds/server/service/core.h"
#include "mds/state/ops/state_machine.h"
#include "protocol/hello.h"
#include "protocol/map_update.h"

namespace trainfs::chain_service_test {

using namespace trainfs::mds;
using namespace trainfs::mds::test;

constexpr ChainId kServedChain = replicatedChain(3, 0);

ChainRow servedChainIn(rpc::ChainUpdate::Reader update) {
  const auto rows = decodeChains(update.getRows());
  REQUIRE(!rows.empty());
  REQUIRE(rows.front().id == kServedChain);
  return rows.front();
}

// Three OSTs on three nodes, at the level of replication.
struct ChainCluster {
  struct Oss {
    std::unique_ptr<Connection> connection;
    rpc::OstLease::Client lease = nullptr;
  };

  ChainCluster() {
    fixture.stop();
    auto txn = fixture.store.begin();
    setFeatureLevels(*txn, {kLevelReplication, kLevelReplication});
    txn->commit();
    txn.reset();
    fixture.start();
    for (uint32_t ost = 0; ost < 3; ++ost) REQUIRE(registerOst(ost).getError() == 0);
  }
  capnp::Response<rpc::Mds::RegisterOstResults> registerOst(uint32_t index, uint64_t start = 1,
                                                            bool olderCopy = false) {
    Oss& oss = servers[index];
    oss.lease = nullptr;
    oss.connection = std::make_unique<Connection>(fixture, true);
    makeHelloRequest(oss.connection->mds).send().wait(fixture.io.waitScope);
    auto request = oss.connection->mds.registerOstRequest();
    auto in = request.initRequest();
    in.setFsname("trainfs");
    in.setIndex(index);
    in.setUuid("uuid-" + std::to_string(index));
    in.setNode("node" + std::to_string(index));
    in.initPorts(1).set(0, 7180 + index);
    in.setStart(start);
    in.setServer(start);
    in.setVerifier(5);
    in.setOlderCopy(olderCopy);
    request.setControl(kj::heap<FakeOst>(std::make_shared<FakeOst::Notes>()));
    auto reply = request.send().wait(fixture.io.waitScope);
    if (reply.getError() == 0) oss.lease = reply.getLease();
    return reply;
  }
  auto watch(uint32_t ost, uint64_t version) {
    auto request = servers[ost].lease.watchChainsRequest();
    request.setVersion(version);
    return request.send();
  }
  OstTable& table() { return fixture.server->core().osts; }
  void createChains() {
    table().wantChains("", 3);
    fixture.until([&] { return table().chain(kServedChain) != nullptr; });
  }
  // Only OSTs 0 and 1 renew their leases.
  void passLeaseTerm() {
    for (int part = 0; part < 5; ++part) {
      for (const uint32_t ost : {0, 1})
        servers[ost].lease.renewRequest().send().wait(fixture.io.waitScope);
      fixture.advance(fixture.options.ostTerm / 4);
    }
  }

  Fixture fixture;
  std::map<uint32_t, Oss> servers;
};

TEST_CASE("OSTs get their rows when these are stored, and again from the next leader") {
  ChainCluster cluster;
  auto& scope = cluster.fixture.io.waitScope;
  const auto empty = cluster.watch(0, 0).wait(scope);
  CHECK(empty.getUpdate().getRows().size() == 0);
  CHECK(empty.getUpdate().getRebuildBytesPerSecond() == kRebuildRateDefault * kMiB);
  auto next = cluster.watch(0, empty.getUpdate().getVersion());
  cluster.createChains();
  const auto created = next.wait(scope);
  const ChainRow row = servedChainIn(created.getUpdate());
  CHECK(row.allServe());
  CHECK(row.verifier != 0);
  CHECK(created.getUpdate().getPeers().size() == 3);
  auto published = *cluster.table().chain(kServedChain);
  CHECK((published.verifier != 0 && published.verifier != row.verifier));
  published.verifier = 0;
  CHECK(published == publicRow(row));

  cluster.servers[2].lease.resignAllRequest().send().wait(scope);
  cluster.fixture.restart();
  const ChainRow resumed = servedChainIn(cluster.registerOst(0).getChains());
  CHECK(resumed.verifier == row.verifier);
  CHECK(resumed.find(2)->state == MemberState::kOffline);
  CHECK(servedChainIn(cluster.registerOst(2).getChains()).find(2)->state == MemberState::kSyncing);
}

TEST_CASE("an older copy of an OST waits for the old lease, and comes back empty") {
  ChainCluster cluster;
  cluster.createChains();
  CHECK(cluster.registerOst(2, 9, true).getError() == EBUSY);
  CHECK(cluster.table().chain(kServedChain)->allServe());
  cluster.passLeaseTerm();
  CHECK(cluster.table().chain(kServedChain)->find(2)->complete);
  const ChainMember member = *servedChainIn(cluster.registerOst(2, 9, true).getChains()).find(2);
  CHECK(member.state == MemberState::kSyncing);
  CHECK(member.isNew);
  CHECK(!member.complete);
}

TEST_CASE("another MDT asks for chains and follows their changes") {
  ChainCluster cluster;
  OstTable other(*cluster.fixture.store.snapshot(), cluster.fixture.timer, cluster.fixture.options);
  Connection link(cluster.fixture, true);
  const auto following = followChains(other, link.mds).eagerlyEvaluate(nullptr);
  other.wantChains("", 3);
  cluster.fixture.until([&] { return other.chain(kServedChain) != nullptr; });
  cluster.servers[2].lease.resignAllRequest().send().wait(cluster.fixture.io.waitScope);
  cluster.fixture.until([&] { return !other.chain(kServedChain)->allServe(); });
  CHECK(other.map().chains == cluster.table().map().chains);
}

}  // namespace trainfs::chain_service_test
