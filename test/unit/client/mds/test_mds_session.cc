// The MDS session on a loop of the test's own, which takes one turn at a time.
#include <catch2/catch_test_macros.hpp>

#include "client/mds/mds_session.h"
#include "unit/client/fakes/fake_mds_server.h"

namespace trainfs::mds_session_test {

using namespace trainfs::client;
using namespace trainfs::client::test;

class Deaf final : public MdsEvents {
 public:
  bool failsMaps = false;
  int maps = 0, freshSessions = 0;
  void sessionOpened(SessionId, uint32_t, bool fresh, std::vector<InodeId>) override {
    freshSessions += fresh;
  }
  void mapChanged(ClusterMap) override {
    ++maps;
    if (failsMaps) kj::throwFatalException(KJ_EXCEPTION(FAILED, "cannot take the map"));
  }
  void recalled(uint16_t /*mdt*/, const std::vector<Recall>&, Forgotten done) override { done({}); }
  void trusted(uint16_t, BootClock::time_point) override {}
  void lapsed(uint16_t) override {}
  void tellWrites(InodeId) override {}
  void writeBack(InodeId, std::function<void()> done) override { done(); }
  ReportOp written(InodeId inode) override { return {.inode = inode}; }
  std::vector<OpenFile> openFiles(uint16_t) override { return {}; }
  std::vector<OpenFile> openAmong(const std::vector<InodeId>&) override { return {}; }
  std::vector<FileLock> heldLocks(uint16_t) override { return {}; }
};

struct Question final : MdsCall {
  explicit Question(int& answers) : answers(answers) {}
  kj::Promise<void> send(rpc::Session::Client& session, HeldLeases& leases) override {
    return session.getattrRequest().send().then([this](auto&&) { ++answers; });
  }
  void fail(int) override {}
  int& answers;
};

struct Loop {
  explicit Loop(std::function<void(World&)> prepare = [](World&) {}) {
    world.change([&] { prepare(world); });
  }

  kj::AsyncIoContext io = kj::setupAsyncIo();
  World world;
  FakeServer server{world};
  MdsClientOptions options{
      .servers = {{"127.0.0.1", server.port()}}, .fsname = "testfs", .clientName = "test"};
  Deaf events;
  MdsInbox inbox;
  bool open = false;
  MdsSession session{
      0, options.servers, options, events, inbox, io.provider->getNetwork(),
      io.provider->getTimer(), [this](auto failure) { open = !failure; }};

  // False: not within its time.
  template <typename Condition>
  bool runUntil(Condition condition, uint32_t turnsAtOnce = kj::maxValue) {
    auto end = std::chrono::steady_clock::now() + kPatience;
    while (!condition()) {
      if (std::chrono::steady_clock::now() > end) return false;
      turns += io.waitScope.poll(turnsAtOnce);
    }
    return true;
  }
  uint32_t turns = 0;
};

TEST_CASE("a call that comes as the session turns out to be over is answered", "[client]") {
  for (uint32_t later = 0; later < 40; ++later) {
    INFO(later << " turns after the last of the renewal's request");
    Loop loop;
    REQUIRE(loop.runUntil([&] { return loop.open; }));
    // The server cannot reply while the world is being changed, so no turn is lost to this poll.
    loop.world.change([&] {
      loop.world.forgetsSessions = true;
      loop.session.check();
      loop.io.waitScope.poll();
    });
    REQUIRE(loop.world.await([&] { return loop.world.renewals == 1; }));
    loop.turns = 0;
    const auto isDue = [&] { return loop.turns >= later || loop.events.freshSessions == 2; };
    REQUIRE(loop.runUntil(isDue, 1));
    int answers = 0;
    loop.session.submit(std::make_unique<Question>(answers));
    REQUIRE(loop.runUntil([&] { return answers == 1; }));
  }
}

TEST_CASE("a connection is not used if the client fails to adopt its session", "[client]") {
  Loop loop;
  loop.events.failsMaps = true;
  REQUIRE(loop.runUntil([&] { return loop.events.maps != 0; }));
  auto connected = loop.session.connected();
  CHECK(!connected.poll(loop.io.waitScope));
  loop.events.failsMaps = false;
  REQUIRE(loop.runUntil([&] { return loop.open; }));
  CHECK(connected.poll(loop.io.waitScope));
  CHECK(loop.events.freshSessions == 1);
}

// Its renewals would be given up after half a lease, longer than the test has patience.
TEST_CASE("a silent server is left for one that leads in a later term, and for no other",
          "[client]") {
  World next;
  FakeServer other(next);
  Loop loop([&](World& world) {
    world.term = 5;
    world.servers = {"127.0.0.1:" + std::to_string(other.port())};
  });
  REQUIRE(loop.runUntil([&] { return loop.open; }));
  auto seen = [](World& world, uint32_t World::* count) {
    std::lock_guard lock(world.mutex);
    return world.*count;
  };

  // A question waits, for which there may be a reason: renewals say whether the server is there.
  next.change([&] { next.term = 5; });
  loop.world.change([&] { loop.world.answersQuestions = false; });
  int answers = 0;
  loop.session.submit(std::make_unique<Question>(answers));
  REQUIRE(loop.runUntil([&] { return seen(loop.world, &World::renewals) >= 2; }));

  loop.world.change([&] { loop.world.silent = true; });
  uint32_t asked = seen(next, &World::hellos);
  REQUIRE(loop.runUntil([&] { return seen(next, &World::hellos) >= asked + 3; }));
  // Thousands of clients do the same, so they do not connect for each hello.
  CHECK(seen(next, &World::accepted) < seen(next, &World::hellos));
  CHECK(seen(next, &World::resumed) == 0);
  CHECK(answers == 0);

  next.change([&] { next.term = 6; });
  REQUIRE(loop.runUntil([&] { return answers == 1; }));
  CHECK(seen(next, &World::resumed) == 1);
}

TEST_CASE("ending a session succeeds while the MDS still waits for a fence", "[client]") {
  Loop loop([](World& world) { world.endWaits = true; });
  REQUIRE(loop.runUntil([&] { return loop.open; }));
  bool ended = false, failed = false;
  auto ending = loop.session.end()
                    .then([&] { ended = true; }, [&](kj::Exception&&) { failed = true; })
                    .eagerlyEvaluate(nullptr);
  REQUIRE(loop.runUntil([&] {
    loop.session.check();
    return ended || failed;
  }));
  CHECK(ended);
}

}  // namespace trainfs::mds_session_test
