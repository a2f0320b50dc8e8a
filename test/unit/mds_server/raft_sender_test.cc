// Raft messages on a connection: one way, or as calls to an older program.
#include "mds/replica/raft/raft_sender.h"

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <numeric>

#include "fixture.h"
#include "mds/replica/log/generation.h"
#include "mds/replica/net/peer_stream.h"
#include "mds/replica/raft/consensus_message.h"
#include "mds/replica/raft/identity_keeper.h"

namespace trainfs::raft_sender_test {

using namespace trainfs::mds;
using Catch::Matchers::ContainsSubstring;

std::string failureOf(const RaftSender& sender) {
  const auto failure = kj::runCatchingExceptions([&] { sender.requireConnected(); });
  KJ_IF_MAYBE (exception, failure) return exception->getDescription().cStr();
  return {};
}

struct Received {
  std::vector<uint64_t> numbers;
  size_t calls = 0;
  Condition thawed;
  bool isFrozen = false;
};

class CountingReplica final : public rpc::Replica::Server {
 public:
  explicit CountingReplica(Received& received) : received_(received) {}
  kj::Promise<void> deliver(DeliverContext context) override {
    received_.numbers.push_back(context.getParams().getLetter().getKeepFrom());
    return reply();
  }
  kj::Promise<void> acknowledge(AcknowledgeContext /*context*/) override { return reply(); }

 private:
  kj::Promise<void> reply() {
    ++received_.calls;
    return received_.isFrozen ? received_.thawed.wait() : kj::READY_NOW;
  }
  Received& received_;
};

struct CountedLink {
  explicit CountedLink(bool isOneWay) {
    *messages.oneWayHandler() = [this](rpc::OneWay::Reader message) {
      received.numbers.push_back(message.getLetter().getKeepFrom());
    };
    connection.replica = connection.mds.castAs<rpc::Replica>();
    connection.takesOneWay = isOneWay;
    scope.poll();
  }
  void send() {
    sender.send({.head = idleHead(), .keepFrom = sent++});
    scope.poll();
  }
  void advance(kj::Duration duration) {
    timer.advanceTo(timer.now() + duration);
    scope.poll();
  }

  kj::EventLoop loop;
  kj::WaitScope scope{loop};
  kj::TimerImpl timer{kj::origin<kj::TimePoint>()};
  kj::TwoWayPipe pipe = kj::newTwoWayPipe();
  Received received;
  RequestScheduler scheduler{[] { return kj::evalLast([] {}); }};
  PeerStream messages{*pipe.ends[0], timer, scheduler, {10 * kj::SECONDS, 60 * kj::SECONDS}};
  capnp::TwoPartyVatNetwork network{messages, capnp::rpc::twoparty::Side::SERVER};
  capnp::RpcSystem<capnp::rpc::twoparty::VatId> system =
      capnp::makeRpcServer(network, kj::heap<CountingReplica>(received));
  ReplicaConnection connection{kj::mv(pipe.ends[1])};
  IdentityKeeper keeper;
  Condition changed;
  RaftSender sender{connection, timer, keeper, changed};
  uint64_t sent = 0;
};

TEST_CASE("Raft messages arrive in order, and few of them need a call") {
  const bool isOneWay = GENERATE(true, false);
  CountedLink link(isOneWay);
  std::vector<uint64_t> all(10 * RaftSender::kUnacknowledgedMax);
  std::iota(all.begin(), all.end(), 0);
  while (link.sent < all.size()) link.send();
  CHECK(link.received.numbers == all);
  CHECK(link.received.calls == (isOneWay ? 20 : all.size()));
  link.advance(2 * RaftSender::kAcknowledgeTimeout);
  CHECK(failureOf(link.sender).empty());
}

TEST_CASE("a replica that acknowledges nothing gets a limited number of Raft messages") {
  CountedLink link(GENERATE(true, false));
  link.received.isFrozen = true;
  while (!link.sender.isFull()) link.send();
  CHECK(link.sent == RaftSender::kUnacknowledgedMax);
  auto changed = link.changed.wait();
  link.received.thawed.notify();
  CHECK(changed.poll(link.scope));
  CHECK(!link.sender.isFull());
}

TEST_CASE("heartbeats alone show that a replica is dead") {
  constexpr kj::Duration kHeartbeat = 100 * kj::MILLISECONDS;
  CountedLink link(GENERATE(true, false));
  link.send();
  link.received.isFrozen = true;
  const auto frozenAt = link.timer.now();
  for (; failureOf(link.sender).empty(); link.advance(kHeartbeat)) {
    REQUIRE(!link.sender.isFull());
    link.send();
  }
  CHECK(link.timer.now() - frozenAt >= RaftSender::kAcknowledgeTimeout);
  CHECK(link.timer.now() - frozenAt <=
        RaftSender::kAcknowledgeTimeout + RaftSender::kAcknowledgeEvery);
}

// Another replica's connection to the server of a fixture.
struct ServerLink {
  ServerLink(mds::test::Fixture& fixture, bool isReplica) : fixture(fixture) {
    if (!isReplica) return;
    auto request = connection.mds.replicaRequest();
    request.setFsname("trainfs");
    request.setTo(kOnlyReplica.id);
    request.initFrom().setId(kOnlyReplica.id + 1);
    request.getFrom().setAddress("mds2:7171");
    auto response = request.send().wait(fixture.io.waitScope);
    REQUIRE(response.getError() == 0);
    connection.replica = response.getReplica();
    connection.takesOneWay = response.getTakesOneWay();
  }
  static ReplicaLetter heartbeatOf(uint64_t term) {
    const raft_message message{.type = RAFT_APPEND_ENTRIES, .append_entries = {.term = term}};
    return {.sent = {.term = term}, .head = encodeMessage(message, {})};
  }
  // Returns when the server has handled all that was sent, or the connection has ended.
  void flush() {
    connection.mds.helloRequest()
        .send()
        .ignoreResult()
        .catch_([](kj::Exception&&) {})
        .wait(fixture.io.waitScope);
    fixture.io.waitScope.poll();
  }

  mds::test::Fixture& fixture;
  ReplicaConnection connection{mds::test::connectTo(fixture, true).wait(fixture.io.waitScope)};
  IdentityKeeper keeper;
  Condition changed;
  RaftSender sender{connection, fixture.timer, keeper, changed};
};

TEST_CASE("an MDS takes Raft messages from a replica, also from an older one") {
  mds::test::Fixture fixture;
  ServerLink link(fixture, true);
  REQUIRE(link.connection.takesOneWay);
  link.connection.takesOneWay = GENERATE(true, false);
  link.sender.send(ServerLink::heartbeatOf(77));
  link.flush();
  CHECK(fixture.log->term() == 77);
  fixture.storage->close();  // the fixture must not log anything more
  CHECK(failureOf(link.sender).empty());
}

TEST_CASE("an MDS closes the connection of another peer that sends a one-way message") {
  mds::test::Fixture fixture;
  ServerLink link(fixture, false);
  link.flush();
  auto message = link.connection.newMessage(64);
  initOneWay(message->getBody()).initLetter().initSent().setTerm(77);
  message->send();
  fixture.until([&] { return !failureOf(link.sender).empty(); });
  CHECK(fixture.log->isServing());
}

TEST_CASE("the sender learns why a one-way message was refused, and later ones are ignored") {
  mds::test::Fixture fixture;
  ServerLink link(fixture, true);
  link.sender.send(ServerLink::heartbeatOf(firstTermOf(1)));
  link.sender.send(ServerLink::heartbeatOf(77));
  link.flush();
  CHECK_THAT(failureOf(link.sender), ContainsSubstring("the Raft message was refused"));
  CHECK(fixture.log->isServing());
}

TEST_CASE("one-way messages of a connection that was replaced are refused") {
  mds::test::Fixture fixture;
  ServerLink older(fixture, true);
  const ServerLink newer(fixture, true);
  older.sender.send(ServerLink::heartbeatOf(77));
  older.flush();
  CHECK_THAT(failureOf(older.sender), ContainsSubstring("newer connection"));
  CHECK(fixture.log->isServing());
}

}  // namespace trainfs::raft_sender_test
