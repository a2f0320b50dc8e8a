// Two MDTs on one event loop tell each other of limits, and of what is used.
#include "mds/coordination/multi_mdt/quota_exchange.h"

#include <catch2/catch_test_macros.hpp>

#include "fixture.h"
#include "mds/state/model/keys.h"

namespace trainfs::mds::test::quota_exchange_test {

constexpr QuotaOwner kAda{QuotaKind::kUser, 1000};

// MDT1, where the fixture has MDT0. Whatever address they ask for, each reaches the other.
class SecondMdt {
 public:
  explicit SecondMdt(Fixture& first) : first_(first) {
    auto txn = store.begin();
    format(*txn, "trainfs", 1, {2, 0});
    txn->commit();
    txn = nullptr;
    storage_ = kj::heap<MemReplicaStorage>(store);
    log_ = kj::heap<Replica>(*storage_, first.peers, first.timer, first.timer,
                             Replica::Options{.self = kOnlyReplica});
    auto address =
        first.io.provider->getNetwork().parseAddress("127.0.0.1", 0).wait(first.io.waitScope);
    listener_ = address->listen();
    first.network.connect = [this](const std::string&) {
      ++connectionsHere;
      return connect(listener_->getPort());
    };
    network_.connect = [this](const std::string&) {
      ++connectionsToFirst;
      return connect(first_.server->port());
    };
    ServerOptions options;
    options.mgsNodes = {"mds0"};
    server_ = kj::heap<Server>(Server::Parts{.network = network_,
                                             .listener = *listener_,
                                             .store = store,
                                             .replica = *log_,
                                             .self = kOnlyReplica,
                                             .statistics = statistics_},
                               options);
  }
  ~SecondMdt() {
    server_->stop();
    first_.settle();
  }

  void run(Operation op) {
    server_->core().mutations.commands.run(std::move(op)).wait(first_.io.waitScope);
  }

  MemStore store;
  int connectionsHere = 0, connectionsToFirst = 0;

 private:
  kj::Promise<kj::Own<kj::AsyncIoStream>> connect(uint16_t port) {
    return kernel_.connect("127.0.0.1:" + std::to_string(port));
  }

  Fixture& first_;
  Network kernel_ = kernelNetwork(first_.io, first_.io.provider->getTimer());
  Network network_{.timer = first_.timer, .connect = {}};
  Statistics statistics_;
  kj::Own<MemReplicaStorage> storage_;
  kj::Own<Replica> log_;
  kj::Own<kj::ConnectionReceiver> listener_;
  kj::Own<Server> server_;
};

QuotaOf inodesOfAda(Store& store) {
  return quotaOf(*store.snapshot(), kAda.kind, kAda.id).inodes;
}

TEST_CASE("a limit is one for all MDTs, and where there is none, MDT0 asks nobody") {
  Fixture fixture;
  Client client(fixture, "a");
  client.open();
  client.create("f");
  SecondMdt second(fixture);
  auto limit = [&](uint64_t inodes) {
    SetQuotaOp op{.kind = kAda.kind, .id = kAda.id, .inodesHard = inodes};
    fixture.server->core().mutations.commands.run(op).wait(fixture.io.waitScope);
    fixture.advance(7 * kj::SECONDS);
  };
  fixture.advance(20 * kj::SECONDS);
  REQUIRE(fixture.server->core().cluster.mdts.several());
  second.run(MendOp{.key = quotaKey(kAda.kind, kAda.id), .inodes = 3});
  CHECK(second.connectionsHere == 0);

  limit(10);
  CHECK(inodesOfAda(second.store).hard == 10);
  CHECK(inodesOfAda(second.store).elsewhere == 1);
  CHECK(inodesOfAda(fixture.store).elsewhere == 3);
  limit(0);
  CHECK(inodesOfAda(second.store).hard == 0);
  CHECK(second.connectionsHere == 1);
  CHECK(second.connectionsToFirst == 2);  // one to tell who it is
}

TEST_CASE("all limits arrive, however many there are") {
  Fixture fixture;
  SecondMdt second(fixture);
  auto txn = fixture.store.begin();
  constexpr uint32_t kLimits = 2 * kQuotasAtOnce;
  for (uint32_t id = 1; id <= kLimits; ++id)
    setLimits(*txn, id % 2 ? QuotaKind::kGroup : QuotaKind::kProject,
              {.id = id, .bytes = {.hard = id}}, {});
  txn->commit();
  txn = nullptr;
  fixture.advance(10 * kj::SECONDS);
  auto arrived = limitedQuotas(*second.store.snapshot(), {}, SIZE_MAX);
  CHECK(arrived.size() == kLimits);
  CHECK(arrived[{QuotaKind::kProject, kLimits}].bytes.hard == kLimits);
}

}  // namespace trainfs::mds::test::quota_exchange_test
