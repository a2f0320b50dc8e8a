// Which connections the MDS accepts, and in which order it starts their requests.
#include <capnp/rpc.capnp.h>
#include <capnp/serialize.h>

#include <catch2/catch_test_macros.hpp>
#include <string>
#include <vector>

#include "fixture.h"
#include "mds/replica/net/message_queue.h"
#include "mds/server/admission/connection_limit.h"
#include "trainfs/protocol/connect.h"

namespace trainfs::admission_test {

using namespace trainfs::mds;
using namespace trainfs::mds::test;

constexpr uint16_t kGetattrMethod = 2, kRenewMethod = 10;

kj::Own<capnp::MessageReader> rpcMessage(
    const std::function<void(capnp::rpc::Message::Builder)>& fill) {
  capnp::MallocMessageBuilder builder;
  fill(builder.initRoot<capnp::rpc::Message>());
  auto flat = capnp::messageToFlatArray(builder);
  auto reader = kj::heap<capnp::FlatArrayMessageReader>(flat);
  return reader.attach(kj::mv(flat));
}

kj::Own<capnp::MessageReader> sessionCall(uint16_t method, uint32_t question) {
  return rpcMessage([&](auto message) {
    auto call = message.initCall();
    call.setInterfaceId(capnp::typeId<rpc::Session>());
    call.setMethodId(method);
    call.setQuestionId(question);
  });
}

// "c7" is the call with question ID 7, "f7" its Finish, "r" a Return and "x" anything else.
std::string popAll(MessageQueue& queue) {
  std::string text;
  for (auto message = queue.pop(); message.get() != nullptr; message = queue.pop()) {
    auto root = message->getRoot<capnp::rpc::Message>();
    if (!text.empty()) text += ' ';
    if (root.isCall())
      text += "c" + std::to_string(root.getCall().getQuestionId());
    else if (root.isFinish())
      text += "f" + std::to_string(root.getFinish().getQuestionId());
    else
      text += root.isReturn() ? "r" : "x";
  }
  return text;
}

// A scheduler whose slice is used up, and that starts the next one only when told to.
struct BusyScheduler {
  BusyScheduler() {
    while (scheduler.tryStart()) {
    }
  }
  void runSlice() {
    scope.poll();
    polled.notify();
    scope.poll();
  }
  kj::EventLoop loop;
  kj::WaitScope scope{loop};
  Condition polled;
  RequestScheduler scheduler{[this] { return polled.wait(); }};
};

kj::Own<kj::AsyncIoStream> silentConnection(Fixture& fixture) {
  auto& provider = *fixture.io.provider;
  auto stream = connectByName(provider.getNetwork(), provider.getTimer(),
                              {"127.0.0.1", fixture.server->port()}, 60 * kj::SECONDS)
                    .wait(fixture.io.waitScope);
  fixture.settle();
  return stream;
}

// Why a new connection's hello fails, or an empty string.
std::string helloFailure(Fixture& fixture) {
  Connection connection(fixture);
  return connection.mds.helloRequest()
      .send()
      .then([](auto) { return std::string(); },
            [](kj::Exception&& e) { return std::string(e.getDescription().cStr()); })
      .wait(fixture.io.waitScope);
}

TEST_CASE("a renewal overtakes waiting requests only where the RPC protocol allows it") {
  BusyScheduler busy;
  MessageQueue queue(busy.scheduler);
  queue.push(sessionCall(kGetattrMethod, 1));
  std::string atOnce, later;
  SECTION("behind requests") {
    atOnce = "c2", later = "c1";
  }
  SECTION("with the question ID of a finished call") {
    queue.push(rpcMessage([](auto message) { message.initFinish().setQuestionId(2); }));
    atOnce = "f2 c2", later = "c1";
  }
  SECTION("behind a cancelled request") {
    queue.push(rpcMessage([](auto message) { message.initFinish().setQuestionId(1); }));
    atOnce = "c2", later = "c1 f1";
  }
  SECTION("behind the reply to a recall, which keeps its place") {
    queue.push(rpcMessage([](auto message) { message.initReturn().initResults(); }));
    atOnce = "c2", later = "c1 r";
  }
  SECTION("behind the release of a capability") {
    queue.push(rpcMessage([](auto message) { message.initRelease(); }));
    later = "c1 x c2";
  }
  queue.push(sessionCall(kRenewMethod, 2));
  CHECK(popAll(queue) == atOnce);
  busy.runSlice();
  CHECK(popAll(queue) == later);
  CHECK(busy.scheduler.queuedBytes() == 0);
}

TEST_CASE("connections take turns in bounded slices, and replies to the MDS go first") {
  BusyScheduler busy;
  std::vector<kj::Own<MessageQueue>> queues;
  for (int i = 0; i < 100; ++i) {
    queues.push_back(kj::heap<MessageQueue>(busy.scheduler));
    for (uint32_t question = 0; question < 9; ++question)
      queues.back()->push(sessionCall(kGetattrMethod, question));
  }
  queues[99]->push(rpcMessage([](auto message) { message.initReturn().initResults(); }));
  auto repliesSeen = busy.scheduler.afterHighPriority();
  queues[0]->close();
  queues[1] = nullptr;
  busy.runSlice();
  CHECK(repliesSeen.poll(busy.scope));
  CHECK(popAll(*queues[99]) == "c0 c1 c2 c3 c4 c5 c6 c7 c8 r");
  CHECK(popAll(*queues[0]).empty());
  CHECK(popAll(*queues[2]) == "c0 c1 c2 c3 c4 c5 c6 c7");
  CHECK(popAll(*queues[10]).empty());
  for (int i = 0; i < 100; ++i) busy.runSlice();
  CHECK(popAll(*queues[2]) == "c8");
  CHECK(popAll(*queues[98]) == "c0 c1 c2 c3 c4 c5 c6 c7 c8");
}

TEST_CASE("a busy MDS serves renewals and new connections, and closes none for its own delay") {
  Fixture fixture;
  Condition resumed;
  bool busy = false;
  fixture.stop();
  fixture.network.yield = [&] { return busy ? resumed.wait() : kj::evalLast([] {}); };
  fixture.start();
  Client a(fixture, "a");
  a.open();
  OstClient ost(fixture, 0);
  REQUIRE(ost.registerOst() == 0);
  busy = true;
  size_t replies = 0;
  std::vector<kj::Promise<void>> calls;
  for (int i = 0; i < 100; ++i) {
    auto call = KJ_ASSERT_NONNULL(a.session).getattrRequest();
    call.setInode(kRootInode.value);
    calls.push_back(call.send().then([&](auto) { ++replies; }).eagerlyEvaluate(nullptr));
  }
  CHECK(a.renew());
  ost.renew();
  CHECK(helloFailure(fixture).empty());
  CHECK(replies <= RequestScheduler::kSliceRequests);
  busy = false;
  resumed.notify();
  fixture.until([&] { return replies == calls.size(); });

  // The timer of the first message fires before the loop has polled the socket.
  auto late = silentConnection(fixture);
  capnp::MallocMessageBuilder bootstrap;
  bootstrap.initRoot<capnp::rpc::Message>().initBootstrap();
  auto flat = capnp::messageToFlatArray(bootstrap);
  auto written = late->write(flat.begin(), flat.asBytes().size());
  fixture.timer.advanceTo(fixture.timer.now() + fixture.options.greetingMax);
  char byte = 0;
  CHECK(late->tryRead(&byte, 1, 1).wait(fixture.io.waitScope) == 1);
  fixture.stop();
}

TEST_CASE("clients beyond the limit are told why, and the reserve admits servers and tools") {
  Fixture fixture;
  fixture.stop();
  fixture.options.connectionsMax = 1;
  fixture.options.connectionsReserved = 2;
  fixture.start();
  Client a(fixture, "a"), b(fixture, "b");
  a.open();
  b.opening().wait(fixture.io.waitScope);
  CHECK(b.error == EAGAIN);
  CHECK(b.message.find("limit of 1 connections") != std::string::npos);
  b.disconnect();
  fixture.until([&] { return fixture.server->core().cluster.mdts.own().connections.open == 1; });

  OstClient ost(fixture, 0);
  CHECK(ost.registerOst() == 0);
  auto silent = silentConnection(fixture);
  CHECK(helloFailure(fixture).find("limit of 1 connections") != std::string::npos);
  auto stats = fixture.server->core().cluster.mdts.own().connections;
  CHECK((stats.open == 3 && stats.limit == 1 && stats.refused == 2));

  // The silent connection makes room, but a session or a lease never does.
  fixture.advance(3 * kj::SECONDS);
  CHECK(helloFailure(fixture).empty());
  CHECK(silent->readAllBytes().wait(fixture.io.waitScope).size() == 0);
  CHECK(a.renew());
  ost.renew();
}

TEST_CASE("the connection limit follows from the descriptor limit") {
  CHECK(connectionBudget(20'000, 1, 0).max > 11'000);
  CHECK(connectionBudget(20'000, 2, 0).max > 5'000);
  CHECK(connectionBudget(20'000, 1, 1'024).max == 1'024);
  for (size_t descriptors : {64, 1'024, 20'000, 1 << 20, 1 << 30})
    for (size_t mdts : {1, 4})
      for (uint32_t wanted : {0, 1, 1'024, 1 << 20}) {
        auto budget = connectionBudget(descriptors, mdts, wanted);
        CHECK((budget.max > 0 && budget.reserved > 0));
        CHECK((budget.max + budget.reserved) * mdts < descriptors);
      }
}

}  // namespace trainfs::admission_test
