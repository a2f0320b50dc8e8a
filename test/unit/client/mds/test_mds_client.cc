// The MDS client against a small MDS over real connections that the test cuts.
#include <sys/stat.h>

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <condition_variable>
#include <mutex>
#include <thread>

#include "client/mds/mds_client.h"
#include "lib/cpp/eventually.h"
#include "unit/client/fakes/fake_mds_server.h"

namespace trainfs::mds_client_test {

using namespace trainfs::client;
using namespace trainfs::client::test;
using namespace std::chrono_literals;

class Events final : public MdsEvents {
 public:
  explicit Events(World& world) : world_(world) {}
  void sessionOpened(SessionId, uint32_t, bool fresh, std::vector<InodeId> gone) override {
    world_.change([&] {
      freshSessions += fresh;
      removed = gone;
    });
  }
  void mapChanged(ClusterMap map) override {
    world_.change([&] { maps.push_back(map.version); });
  }
  void recalled(uint16_t /*mdt*/, const std::vector<Recall>& asked, Forgotten done) override {
    world_.change([&] { recalls = asked; });
    std::thread([done] { done({InodeId{77}}); }).detach();  // from any thread
  }
  void trusted(uint16_t, BootClock::time_point until) override {
    world_.change([&] { trustedUntil = until, hasLapsed = false; });
  }
  void lapsed(uint16_t) override {
    world_.change([&] { hasLapsed = true; });
  }
  void tellWrites(InodeId) override {}
  void writeBack(InodeId, std::function<void()> done) override { done(); }
  ReportOp written(InodeId inode) override { return {.inode = inode}; }
  std::vector<OpenFile> openFiles(uint16_t) override { return {{InodeId{77}, true}}; }
  std::vector<OpenFile> openAmong(const std::vector<InodeId>& inodes) override {
    return {{inodes.at(0), true}};
  }
  std::vector<FileLock> heldLocks(uint16_t) override { return {{.inode = {78}, .owner = 5}}; }
  std::vector<InodeId> removed;  // by the newest session
  uint32_t freshSessions = 0;
  std::vector<uint64_t> maps;   // their versions
  std::vector<Recall> recalls;  // the last call's
  BootClock::time_point trustedUntil;
  bool hasLapsed = false;  // since the last renewal

 private:
  World& world_;
};

// An answer that the test waits for.
template <typename T>
class Awaited {
 public:
  Answer<T> answer() {
    return [state = state_](Result<T> result) {
      std::lock_guard lock(state->mutex);
      ++state->times;
      state->result = std::move(result);
      state->changed.notify_all();
    };
  }
  int error() {
    std::unique_lock lock(state_->mutex);
    REQUIRE(state_->changed.wait_for(lock, kPatience, [&] { return state_->result.has_value(); }));
    REQUIRE(state_->times == 1);
    return state_->result->errnoOrZero();
  }
  bool there() {
    std::lock_guard lock(state_->mutex);
    return state_->result.has_value();
  }

 private:
  struct State {
    std::mutex mutex;
    std::condition_variable changed;
    std::optional<Result<T>> result;
    int times = 0;
  };
  std::shared_ptr<State> state_ = std::make_shared<State>();
};

struct Fixture {
  World world;
  FakeServer server{world};
  Events events{world};
  std::unique_ptr<MdsClient> client;

  explicit Fixture(bool soft = false, std::chrono::milliseconds softTimeout = 60s,
                   const char* fsname = "testfs") {
    client = MdsClient::create(
        {.servers = {{"127.0.0.1", 1}, {"127.0.0.1", server.port()}},  // nobody at the first
         .fsname = fsname,
         .clientName = "test",
         .soft = soft,
         .softTimeout = softTimeout},
        events);
  }
  void connect() {
    client->start();
    REQUIRE(!client->waitForSession(kPatience));
  }
  void mkdir(Awaited<Outcome>& made) {
    client->execute({}, CreateOp{.parent = kRootInode, .name = "d", .mode = S_IFDIR},
                    made.answer());
  }
};

TEST_CASE("a client waits for an election over one connection", "[client]") {
  Fixture f;
  f.world.change([&] {
    f.world.servers = {"127.0.0.1:1", "127.0.0.1:" + std::to_string(f.server.port())};
  });
  f.client->start();
  REQUIRE(f.world.await([&] { return f.world.hellos >= 4; }));
  f.world.change([&] {
    CHECK(f.world.accepted == 1);
    CHECK(f.world.sessions == 0);
    f.world.term = 1;
  });
  CHECK(f.world.await([&] { return f.world.sessions == 1; }));
}

// A mount that was still being made was asked for its locks, and crashed.
TEST_CASE("nobody is told of a session before the client is started", "[client]") {
  Fixture f;
  CHECK(f.client->waitForSession(300ms));
  f.connect();
}

TEST_CASE("releases that wait together are one call, and each is done once", "[client]") {
  Fixture f;
  bool many = GENERATE(true, false);
  f.world.change([&] { f.world.releasesMany = many; });
  Awaited<Done> released[4];
  for (uint64_t i = 0; i < 3; ++i) f.client->release(InodeId{i + 1}, released[i].answer());
  f.connect();
  for (int i = 0; i < 3; ++i) CHECK(released[i].error() == 0);
  f.client->release(InodeId{5}, released[3].answer());
  CHECK(released[3].error() == 0);
  using Calls = std::vector<std::vector<uint64_t>>;
  std::lock_guard lock(f.world.mutex);
  CHECK(f.world.releases == (many ? Calls{{1, 3}, {2}, {5}} : Calls{{1}, {2}, {3}, {5}}));
}

TEST_CASE("a release does not join one that a stopped client has never sent", "[client]") {
  Fixture f(false, 60s, "otherfs");
  Awaited<Done> unsent, late;
  f.client->release(InodeId{1}, unsent.answer());
  f.client->start();
  f.client->stop();
  f.client->release(InodeId{3}, late.answer());
  CHECK(late.error() == ESHUTDOWN);
}

// The next server's clock was behind, and its clients never heard where OSTs had gone.
TEST_CASE("an older map is passed over, but the next server's are newer", "[client]") {
  Fixture f;
  f.connect();
  f.server.sendMap(7);
  f.server.sendMap(6);
  f.server.cut();
  CHECK(f.world.await([&] { return f.events.maps == std::vector<uint64_t>{0, 7, 0}; }));
}

TEST_CASE("of several servers the one that answers is used; values and errors come back",
          "[client]") {
  Fixture f;
  f.connect();
  Awaited<Node> node;
  Awaited<LookedUp> absent;
  Awaited<std::string> target;
  f.client->getattr(InodeId{9}, node.answer());
  f.client->lookup(kRootInode, "x", absent.answer());
  f.client->getxattr(InodeId{9}, "x", target.answer());
  CHECK(node.error() == 0);
  CHECK(absent.error() == 0);  // that there is none is an answer
  CHECK(target.error() == ENODATA);
}

TEST_CASE("a mutation whose answer was lost is sent again and executed once", "[client]") {
  Fixture f;
  f.connect();
  f.world.change([&] { f.world.losesReplies = true; });
  Awaited<Outcome> first, second;
  f.mkdir(first);
  CHECK(first.error() == 0);
  f.mkdir(second);
  CHECK(second.error() == 0);
  std::lock_guard lock(f.world.mutex);
  CHECK(f.world.executed == 2);
  CHECK(f.world.resent == 1);
  CHECK(f.world.resumed == 1);
  CHECK(f.world.sessions == 1);
  CHECK(f.world.opensResumed == std::vector<uint64_t>{77});
  CHECK(f.world.locksResumed == std::vector<uint64_t>{78});
}

TEST_CASE("a wait for a lock is the same one over any number of connections", "[client]") {
  Fixture f;
  f.connect();
  Awaited<Done> locked;
  f.client->lock({.inode = {9}}, true, locked.answer());
  REQUIRE(f.world.await([&] { return f.world.waits.size() == 1; }));
  f.server.cut();
  REQUIRE(f.world.await([&] { return f.world.waits.size() == 2; }));
  CHECK(f.world.waits[0] == f.world.waits[1]);
  CHECK(f.world.waits[0] != 0);
  f.world.change([&] { f.world.grants = true; });
  f.server.cut();
  CHECK(locked.error() == 0);
}

TEST_CASE("a wait is given up: the call is dropped, and the server has the last word", "[client]") {
  bool grants = GENERATE(false, true);
  Fixture f;
  f.connect();
  Awaited<Done> locked;
  auto wait = f.client->lock({.inode = {9}}, true, locked.answer());
  REQUIRE(f.world.await([&] { return f.world.waits.size() == 1; }));
  f.world.change([&] { f.world.grants = grants; });
  f.client->giveUp(wait);
  CHECK(locked.error() == (grants ? 0 : EINTR));
  REQUIRE(f.world.await([&] { return f.world.dropped == 1; }));
  CHECK(f.world.gaveUp == 1);
  f.client->giveUp(wait);  // too late to mean anything
  Awaited<Node> node;
  f.client->getattr(InodeId{9}, node.answer());
  CHECK(node.error() == 0);
}

TEST_CASE("a wait that is given up before there is a server never waits", "[client]") {
  Fixture f;
  Awaited<Done> locked;
  auto wait = f.client->lock({.inode = {9}}, true, locked.answer());
  f.client->giveUp(wait);
  f.connect();
  CHECK(locked.error() == EINTR);
}

TEST_CASE("the patience of a soft mount does not count the time that others hold a lock",
          "[client]") {
  Fixture f(true, 5s);  // The client must connect again within this time.
  f.connect();
  Awaited<Done> locked;
  f.client->lock({.inode = {9}}, true, locked.answer());
  REQUIRE(f.world.await([&] { return f.world.waits.size() == 1; }));
  std::this_thread::sleep_for(5500ms);
  f.server.cut();
  REQUIRE(f.world.await([&] { return f.world.waits.size() == 2; }));
  f.world.change([&] { f.world.grants = true; });
  f.server.cut();
  CHECK(locked.error() == 0);
}

TEST_CASE("what a soft mount gave up of locks is undone once the server answers", "[client]") {
  Fixture f(true, 500ms);
  f.connect();
  f.world.change([&] { f.world.refusesCalls = true; });
  Awaited<Done> locked, waited, unlocked;
  f.client->lock({.inode = {9}}, false, locked.answer());
  f.client->lock({.inode = {9}}, true, waited.answer());
  f.client->unlock({.inode = {9}}, unlocked.answer());
  CHECK(locked.error() == EIO);
  CHECK(waited.error() == EIO);
  CHECK(unlocked.error() == EIO);
  f.world.change([&] { f.world.refusesCalls = false; });
  CHECK(f.world.await([&] { return f.world.unlocked == 3 && f.world.gaveUp == 1; }));
  CHECK(f.world.waits.empty());
}

TEST_CASE(
    "many mutations from many threads, connections cut again and again: each is executed once",
    "[client]") {
  Fixture f;
  f.connect();
  constexpr int kThreads = 4, kEach = 300;
  std::atomic<int> answered{0}, failed{0};
  std::vector<std::thread> threads;
  for (int t = 0; t < kThreads; ++t) {
    threads.emplace_back([&] {
      for (int i = 0; i < kEach; ++i)
        f.client->execute({}, LinkOp{InodeId{2}, kRootInode, "l"}, [&](Result<Outcome> outcome) {
          if (!outcome) ++failed;
          f.world.change([&] { ++answered; });
        });
    });
  }
  for (auto& thread : threads) thread.join();
  for (int cuts = 0; cuts < 10 && answered < kThreads * kEach; ++cuts) {
    f.server.cut();
    int before = answered;
    f.world.await([&] { return answered > before || answered == kThreads * kEach; });
  }
  REQUIRE(f.world.await([&] { return answered == kThreads * kEach; }));
  CHECK(failed == 0);
  CHECK(f.world.executed == kThreads * kEach);
}

TEST_CASE(
    "after an eviction a new session goes on; what was sent in the old one and not answered is EIO",
    "[client]") {
  Fixture f;
  f.connect();
  f.world.change([&] { f.world.losesReplies = f.world.forgetsSessions = true; });
  Awaited<Outcome> lost, next;
  f.mkdir(lost);
  CHECK(lost.error() == EIO);
  f.mkdir(next);
  CHECK(next.error() == 0);
  std::lock_guard lock(f.world.mutex);
  CHECK(f.world.sessions == 2);
  CHECK(f.events.freshSessions == 2);
}

TEST_CASE("a server that cannot answer now is asked again", "[client]") {
  Fixture f;
  f.world.change([&] { f.world.refusesCalls = true; });
  f.connect();
  Awaited<Node> node;
  f.client->getattr(InodeId{9}, node.answer());
  REQUIRE(f.world.await([&] { return f.world.refused > 0; }));
  CHECK(!node.there());
  f.world.change([&] { f.world.refusesCalls = false; });
  CHECK(node.error() == 0);
}

// The end of a program with 20,000 open files made the MDS refuse requests for minutes.
TEST_CASE("no more questions are under way than the server takes", "[client]") {
  Fixture f;
  f.connect();
  std::vector<Awaited<Node>> nodes(20 * kSlotsPerSession);
  for (auto& node : nodes) f.client->getattr(InodeId{9}, node.answer());
  for (auto& node : nodes) REQUIRE(node.error() == 0);
  CHECK(f.world.questionsMost <= kSlotsPerSession);
}

TEST_CASE("a soft mount gives up", "[client]") {
  Fixture f(true, 200ms);
  f.world.change([&] { f.world.refusesCalls = true; });
  f.connect();
  Awaited<Node> node;
  f.client->getattr(InodeId{9}, node.answer());
  CHECK(node.error() == EIO);
}

TEST_CASE("a soft mount gives up on a slot, too, when those given up before keep all", "[client]") {
  Fixture f(true, 1s);  // Each mutation must be sent within this time.
  f.world.change([&] { f.world.refusesChanges = true; });
  f.connect();
  std::vector<Awaited<Outcome>> made(kSlotsPerSession);
  for (auto& one : made) f.mkdir(one);
  for (auto& one : made) CHECK(one.error() == EIO);
  auto ask = [&] {
    Awaited<Node> node;
    f.client->getattr(InodeId{9}, node.answer());
    return node.error();
  };
  CHECK(ask() == EIO);
  f.world.change([&] { f.world.refusesChanges = false; });
  auto end = std::chrono::steady_clock::now() + kPatience;
  while (ask() != 0) REQUIRE(std::chrono::steady_clock::now() < end);
}

TEST_CASE("what a soft mount has given up is not overtaken by later changes of the same",
          "[client]") {
  Fixture f(true, 1s);  // The last mutation must succeed within this time.
  f.connect();
  f.world.change([&] { f.world.refusesChanges = true; });
  Awaited<Outcome> first, second, other, last;
  f.mkdir(first);
  CHECK(first.error() == EIO);
  f.mkdir(second);  // in the same directory: not even sent
  CHECK(second.error() == EIO);
  CHECK(f.world.await([&] { return f.world.slotsRefused.size() == 1; }));
  f.client->execute({}, SetAttrOp{.inode = InodeId{9}}, other.answer());
  CHECK(f.world.await([&] { return f.world.slotsRefused.size() == 2; }));
  CHECK(other.error() == EIO);
  Awaited<Node> opened;  // what was given up could be the end of earlier writing
  f.client->open({.inode = InodeId{9}, .writing = true}, opened.answer());
  CHECK(opened.error() == EIO);
  f.world.change([&] { CHECK(f.world.opens == 0); });

  f.world.change([&] { f.world.refusesChanges = false; });
  CHECK(f.world.await([&] { return f.world.executed == 2; }));  // the first, and the other
  f.mkdir(last);
  CHECK(last.error() == 0);
}

TEST_CASE("what a server does not know or damages is an error, not a loop", "[client]") {
  Fixture f;
  f.connect();
  Awaited<std::string> link;
  Awaited<Node> node;
  f.client->readlink(InodeId{3}, link.answer());
  f.client->open({.inode = InodeId{3}}, node.answer());
  CHECK(link.error() == EOPNOTSUPP);
  CHECK(node.error() == EIO);
}

TEST_CASE("a recall is answered with what is open of it, once nothing is kept", "[client]") {
  Fixture f;
  f.connect();
  CHECK(f.server.recall() == std::vector<uint64_t>{77});
  CHECK(f.events.recalls == std::vector<Recall>{{Kept::kData, InodeId{77}}});
}

TEST_CASE("while no renewal is answered the trust in caches lapses; the next answer brings it back",
          "[client]") {
  // test_session_parts.cc checks the moment of the lapse, on a clock of its own.
  Fixture f;
  f.world.change([&] { f.world.termMilliseconds = 2000; });
  const auto begun = BootClock::now();
  f.connect();
  f.world.change([&] {
    f.world.silent = true;
    CHECK(f.events.trustedUntil > begun);
    CHECK(f.events.trustedUntil < BootClock::now() + 2s);  // the term
  });
  REQUIRE(f.world.await([&] { return f.events.hasLapsed; }));
  f.world.change([&] { f.world.silent = false; });
  CHECK(f.world.await(
      [&] { return !f.events.hasLapsed && f.events.trustedUntil > BootClock::now(); }));
}

TEST_CASE("a server of another file system is named as the reason", "[client]") {
  Fixture f(false, 60s, "otherfs");
  f.client->start();
  const auto isNamed = [&] {
    const auto failure = f.client->waitForSession(100ms);
    REQUIRE(failure);
    CHECK(!failure->wrongServers);  // the other one, which is away, may be the right one
    return failure->reasons.find("'testfs'") != std::string::npos;
  };
  CHECK(trainfs::test::eventually(isNamed, 60s));
}

TEST_CASE("the end waits for mutations and tells the server", "[client]") {
  Fixture f;
  f.connect();
  Awaited<Outcome> made;
  f.mkdir(made);
  CHECK(f.client->end(kPatience));
  CHECK(made.there());
  CHECK(f.world.ended == 1);
  f.client->stop();
  Awaited<Node> late;
  f.client->getattr(InodeId{9}, late.answer());
  CHECK(late.error() == ESHUTDOWN);
}

}  // namespace trainfs::mds_client_test
