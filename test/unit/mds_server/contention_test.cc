// Many clients that change one directory or one file, and what that costs in recalls.
#include <sys/stat.h>

#include <catch2/catch_test_macros.hpp>
#include <cerrno>
#include <deque>
#include <functional>
#include <map>
#include <string>
#include <vector>

#include "fixture.h"

namespace trainfs::contention_test {

using namespace trainfs::mds;
using namespace trainfs::mds::test;

using FillOperation = std::function<void(rpc::Operation::Builder)>;

FillOperation creation(const std::string& name, uint32_t type = S_IFREG) {
  return [=](rpc::Operation::Builder op) {
    auto create = op.initCreate();
    create.setParent(kRootInode.value);
    create.setName(name.c_str());
    create.setMode(type | 0755);
    create.setExclusive(true);
  };
}

FillOperation renaming(const std::string& from, const std::string& to) {
  return [=](rpc::Operation::Builder op) {
    auto rename = op.initRename();
    rename.setParent(kRootInode.value);
    rename.setName(from.c_str());
    rename.setNewParent(kRootInode.value);
    rename.setNewName(to.c_str());
  };
}

FillOperation unlinkOf(const std::string& name) {
  return [=](rpc::Operation::Builder op) {
    auto unlink = op.initUnlink();
    unlink.setParent(kRootInode.value);
    unlink.setName(name.c_str());
  };
}

// All clients have looked at the root and at the file "old" in it.
struct ManyClients {
  static constexpr uint64_t kCount = 40;
  using Errors = std::map<int, uint64_t>;  // how many got each

  ManyClients() {
    REQUIRE(ost.registerOst() == 0);
    for (uint64_t i = 0; i < kCount; ++i) clients.emplace_back(fixture, std::to_string(i)).open();
    old = clients.front().create("old");
    for (auto& client : clients) {
      REQUIRE(client.lookup("old").getKeepName());
      REQUIRE(client.getattr(kRootInode).getNode().getLease() != 0);
    }
  }

  kj::Promise<int> start(Client& client, const FillOperation& fill) {
    auto request = KJ_ASSERT_NONNULL(client.session).executeRequest();
    request.setSlot(3);
    request.setSequence(++sequence);
    fill(request.initOp());
    return request.send().then([](auto response) { return int{response.getReply().getError()}; });
  }
  Errors allAtOnce(const std::function<FillOperation(const std::string& client)>& operation) {
    std::vector<kj::Promise<int>> replies;
    replies.reserve(kCount);
    for (auto& client : clients) replies.push_back(start(client, operation(client.name)));
    Errors errors;
    for (auto& reply : replies) ++errors[reply.wait(fixture.io.waitScope)];
    return errors;
  }
  uint64_t recalls() const { return fixture.statistics.recalls.value(); }

  Fixture fixture;
  OstClient ost{fixture, 0};
  std::deque<Client> clients;
  InodeId old;
  uint64_t sequence = 0;
};

TEST_CASE("one mkdir in a directory that all have read costs one recall call each") {
  ManyClients t;
  t.clients.front().execute(creation("d", S_IFDIR));
  CHECK(t.fixture.statistics.recallCalls.value() == ManyClients::kCount - 1);
  CHECK(t.recalls() == 2 * (ManyClients::kCount - 1));
  CHECK(t.clients.back().lookup("absent").getKeepName());
}

TEST_CASE("a sharded checkpoint costs a few recalls per client") {
  ManyClients t;
  const ManyClients::Errors none{{0, ManyClients::kCount}};
  SECTION("after a failover") {
    t.fixture.restart();
    for (auto& client : t.clients) {
      client.reclaim = Reclaim{.delegations = {{kRootInode, t.old}}};
      client.resume({});
    }
    REQUIRE(t.ost.registerOst() == 0);
  }
  SECTION("without one") {}
  CHECK(t.allAtOnce([](auto& name) { return creation(name + ".tmp"); }) == none);
  CHECK(t.allAtOnce([](auto& name) { return renaming(name + ".tmp", name); }) == none);
  CHECK(t.recalls() <= 8 * ManyClients::kCount);
  for (auto& client : t.clients)
    for (auto& recall : client.notes->recalls) CHECK(recall.what < Kept::kData);

  auto& reader = t.clients.back();
  CHECK(!reader.lookup("absent").getKeepName());
  CHECK(reader.getattr(kRootInode).getNode().getLease() == 0);
  CHECK(reader.lookup("old").getKeepName());
  CHECK(reader.getattr(t.old).getNode().getLease() != 0);
  t.fixture.advance(3 * t.fixture.options.contentionQuiet);
  CHECK(t.fixture.statistics.contentions.value() == 1);
  CHECK(t.fixture.statistics.contendedDirectories.value() == 0);
  CHECK(reader.lookup("absent").getKeepName());
  CHECK(reader.getattr(kRootInode).getNode().getLease() != 0);
}

TEST_CASE("of all who create or remove one name, all but one fail without recall or log entry") {
  ManyClients t;
  constexpr auto kOthers = ManyClients::kCount - 1;
  CHECK(t.allAtOnce([](auto&) { return creation("d", S_IFDIR); }) ==
        ManyClients::Errors{{0, 1}, {EEXIST, kOthers}});
  CHECK(t.recalls() == 2 * kOthers);
  CHECK(t.allAtOnce([](auto&) { return unlinkOf("old"); }) ==
        ManyClients::Errors{{0, 1}, {ENOENT, kOthers}});
  CHECK(t.fixture.statistics.unloggedFailures.value() == 2 * kOthers);
}

TEST_CASE("a resent create gets its stored outcome although the name exists") {
  ManyClients t;
  for (int i = 0; i < 2; ++i)
    CHECK(t.clients.front().executeAs(5, 1, creation("new")).getReply().getError() == 0);
}

TEST_CASE("renames of all clients to one name run one after the other") {
  ManyClients t;
  const ManyClients::Errors none{{0, ManyClients::kCount}};
  CHECK(t.allAtOnce([](auto& name) { return creation(name); }) == none);
  CHECK(t.allAtOnce([](auto& name) { return renaming(name, "latest"); }) == none);
  CHECK(t.clients.front().list() == std::vector<std::string>{"latest", "old"});
  CHECK(t.recalls() <= 12 * ManyClients::kCount);
}

TEST_CASE("concurrent requests for the size of a file share their questions") {
  ManyClients t;
  for (auto& client : t.clients) REQUIRE(client.openFile(t.old, true) == 0);
  auto objects = objectsOf(t.fixture, t.old);
  REQUIRE(objects.size() == 1);
  t.ost.notes->objects[objects.front()] = 77;
  t.ost.notes->answersStats = false;
  t.ost.notes->stats = 0;
  std::vector<capnp::RemotePromise<rpc::Session::GetattrResults>> replies;
  for (auto& client : t.clients) {
    auto request = KJ_ASSERT_NONNULL(client.session).getattrRequest();
    request.setInode(t.old.value);
    replies.push_back(request.send());
    t.fixture.until([&] {
      return t.fixture.server->core().clients.sessions.find({client.id})->requestsInFlight == 1;
    });
  }
  t.fixture.until([&] { return !t.ost.notes->held.empty(); });
  t.ost.notes->answersStats = true;
  t.ost.notes->release();
  for (auto& reply : replies)
    CHECK(reply.wait(t.fixture.io.waitScope).getNode().getAttributes().getSizeBytes() == 77);
  CHECK(t.ost.notes->stats == 2);
}

TEST_CASE("time in which the MDS is stopped or behind does not count against a client") {
  Fixture fixture;
  bool isBehind = false;
  Condition caughtUp;
  fixture.options.pollInput = [&]() -> kj::Promise<void> {
    if (isBehind) return caughtUp.wait();
    return kj::READY_NOW;
  };
  fixture.restart();
  Client a(fixture, "a"), b(fixture, "b");
  a.open();
  b.open();
  b.execute(creation("f", S_IFIFO));
  REQUIRE(a.lookup("f").getKeepName());
  a.notes->answers = false;
  auto unlinking = b.unlinking("f");
  fixture.until([&] { return !a.notes->recalls.empty(); });

  SECTION("stopped") {
    fixture.timer.advanceTo(fixture.timer.now() + 30 * kj::SECONDS);
  }
  SECTION("behind") {
    isBehind = true;
    fixture.advance(2 * fixture.options.clientTerm);
    isBehind = false;
    caughtUp.notify();
  }
  fixture.advance(1 * kj::SECONDS);
  auto& service = fixture.server->core().service;
  CHECK(service.valid({a.id}, a.epoch));
  CHECK(fixture.statistics.stalledMilliseconds.value() > 15'000);
  CHECK(!unlinking.poll(fixture.io.waitScope));
  fixture.advance(fixture.options.clientTerm);
  CHECK(!service.valid({a.id}, a.epoch));
  CHECK(unlinking.wait(fixture.io.waitScope) == 0);
  fixture.stop();
}

TEST_CASE("a client is not evicted while its resumption waits for the log") {
  Fixture fixture;
  fixture.options.silenceMax = fixture.options.clientTerm + 2 * kj::SECONDS;
  fixture.restart();
  OstClient ost(fixture, 0);
  REQUIRE(ost.registerOst() == 0);
  Client a(fixture, "a");
  a.open();
  const InodeId file = a.create("f");
  auto session = fixture.server->core().clients.sessions.find({a.id});
  a.disconnect();
  fixture.storage->close();
  auto resuming = a.opening(a.id, {{file, true}});
  fixture.until([&] { return session->reconciling; });
  fixture.advance(fixture.options.silenceMax + 2 * kj::SECONDS);
  CHECK(!session->ending);
  fixture.storage->open();
  resuming.wait(fixture.io.waitScope);
  CHECK(a.error == 0);
}

TEST_CASE("a client is not evicted while the report that precedes its recall reply is in the log") {
  Fixture fixture;
  fixture.options.silenceMax = fixture.options.clientTerm;
  fixture.restart();
  SharedFile shared(fixture);
  auto &a = shared.a, &b = shared.b;
  REQUIRE(!a.lookup("absent").hasNode());
  a.notes->answers = false;
  auto creating = KJ_ASSERT_NONNULL(b.session).executeRequest();
  creating.setSlot(100);
  creating.setSequence(1);
  creation("absent", S_IFIFO)(creating.initOp());
  auto created = creating.send();
  fixture.until([&] { return !a.notes->recalls.empty(); });

  fixture.storage->close();
  auto reporting = KJ_ASSERT_NONNULL(a.session).executeRequest();
  reporting.setSlot(100);
  reporting.setSequence(1);
  auto report = reporting.initOp().initReport();
  report.setInode(shared.file.value);
  report.setStillWriting(true);
  auto reported = reporting.send();
  auto renewThrough = [&](kj::Duration duration) {
    for (auto end = fixture.timer.now() + duration; fixture.timer.now() < end;) {
      fixture.advance(1 * kj::SECONDS);
      shared.ost.renew();
      for (auto* client : {&a, &b}) client->renew();
    }
  };
  auto& service = fixture.server->core().service;
  renewThrough(2 * fixture.options.silenceMax);
  CHECK(service.valid({a.id}, a.epoch));

  fixture.storage->open();
  reported.wait(fixture.io.waitScope);
  renewThrough(fixture.options.silenceMax + 2 * kj::SECONDS);
  CHECK(!service.valid({a.id}, a.epoch));
  fixture.stop();
}

TEST_CASE("a nearly full table recalls delegations, so that new ones can be granted") {
  Fixture fixture;
  fixture.options.delegationsMax = 32;
  fixture.restart();
  Client a(fixture, "a");
  a.open();
  auto isDelegated = [&](int i) {
    return a.execute(creation(std::to_string(i), S_IFDIR)).getReply().getKeepNames();
  };
  for (int i = 0; i < 20; ++i) CHECK(isDelegated(i) == (i < 15));
  fixture.advance(fixture.options.tick);
  fixture.until([&] { return !a.notes->recalls.empty(); });
  CHECK(a.notes->recalls.front().what == Kept::kDirectory);
  CHECK(isDelegated(20));
}

TEST_CASE("after a restart no client is evicted while others are still resuming") {
  Fixture fixture;
  OstClient ost(fixture, 0);
  REQUIRE(ost.registerOst() == 0);
  Client writer(fixture, "writer"), dead(fixture, "dead");
  std::deque<Client> slow;
  for (int i = 0; i < 15; ++i) slow.emplace_back(fixture, "slow").open();
  writer.open();
  dead.open();
  writer.create("f");
  fixture.restart();
  REQUIRE(ost.registerOst() == 0);
  writer.resume({});
  auto unlinking = writer.unlinking("f");
  auto passSecond = [&](size_t resumed) {
    REQUIRE(writer.renew());
    for (size_t i = 0; i < resumed; ++i) REQUIRE(slow[i].renew());
    fixture.advance(1 * kj::SECONDS);
  };
  for (size_t i = 0; i < slow.size(); ++i) {
    passSecond(i);
    slow[i].resume({});
    REQUIRE(slow[i].error == 0);
  }
  CHECK(fixture.server->core().clients.sessions.find({dead.id}) != nullptr);
  for (int second = 0; second < 4; ++second) passSecond(slow.size());
  CHECK(unlinking.wait(fixture.io.waitScope) == 0);
  CHECK(fixture.server->core().clients.sessions.find({dead.id}) == nullptr);
}

}  // namespace trainfs::contention_test
