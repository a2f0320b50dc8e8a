#include <sys/stat.h>

#include <catch2/catch_test_macros.hpp>

#include "fixture.h"
#include "lib/cpp/store_problems.h"
#include "mds/server/rpc/mds_rpc.h"
#include "mds/state/ops/state_machine.h"

namespace trainfs::restart_test {

using namespace trainfs::mds;
using namespace trainfs::mds::test;

// Their objects are still there, and showed in the holes of the new files.
TEST_CASE("an older copy of the MDT does not use the numbers again of what was made since") {
  auto make = [] {
    Fixture fixture;
    Client client(fixture, "a");
    client.open();
    return client.create("file");
  };
  auto lost = make();
  CHECK(make() > lost);
}

TEST_CASE("after a restart nothing is changed until all clients have come back with their files") {
  Fixture fixture;
  OstClient ost(fixture, 0);
  REQUIRE(ost.registerOst() == 0);
  Client a(fixture, "a"), b(fixture, "b");
  a.open();
  b.open();
  auto held = a.create("held"), lost = a.create("lost");
  auto heldObjects = objectsOf(fixture, held), lostObjects = objectsOf(fixture, lost);
  REQUIRE(a.openFile(held) == 0);
  fixture.restart();
  REQUIRE(ost.registerOst() == 0);
  b.resume({});
  REQUIRE(b.error == 0);
  auto unlinking = b.unlinking("held");
  CHECK(!unlinking.poll(fixture.io.waitScope));
  CHECK(b.list() == std::vector<std::string>{"held", "lost"});

  a.resume({{held, false}});
  REQUIRE(a.error == 0);
  CHECK(unlinking.wait(fixture.io.waitScope) == 0);
  CHECK(b.unlink("lost") == 0);
  CHECK(a.getattr(held).getError() == 0);
  CHECK(a.getattr(lost).getError() == ESTALE);
  fixture.advance(kReapGathering);
  fixture.until([&] { return ost.notes->destroyed == lostObjects; });
  a.release(held);
  fixture.advance(kReapGathering);
  fixture.until([&] { return ost.notes->destroyed.size() == 2; });
  CHECK(ost.notes->destroyed.back() == heldObjects.front());
}

TEST_CASE("after a restart a change waits a term for a client that never comes back") {
  Fixture fixture;
  Client a(fixture, "a"), b(fixture, "b");
  a.open();
  b.open();
  auto file = a.create("f");
  fixture.restart();
  b.resume({});
  auto unlinking = b.unlinking("f");
  for (int second = 0; second < 9; ++second) {
    b.renew();
    fixture.advance(1 * kj::SECONDS);
  }
  CHECK(!unlinking.poll(fixture.io.waitScope));
  CHECK(loadNode(*fixture.store.snapshot(), file).ok());
  fixture.advance(2 * kj::SECONDS);
  CHECK(unlinking.wait(fixture.io.waitScope) == 0);
  fixture.until([&] { return !loadNode(*fixture.store.snapshot(), file).ok(); });
  CHECK(b.renew());
}

TEST_CASE("a session with very many orphans ends in steps, over a restart, and never comes back") {
  constexpr uint64_t kOrphans = 50'000, kSteps = 40;  // of the log at a time
  Fixture fixture;
  Client a(fixture, "a"), b(fixture, "b");
  a.open();
  b.open();
  b.create("goes on beside it");
  a.disconnect();
  fixture.stop();
  auto first = nextInode(*fixture.store.snapshot());
  {
    auto txn = fixture.store.begin();
    for (uint64_t i = 0; i < kOrphans; ++i) {
      InodeId inode{first.value + i};
      CreateOp create{.parent = kRootInode, .name = "f", .mode = S_IFIFO | 0600, .newInode = inode};
      REQUIRE(apply({.now = {5, 0}, .op = create}, *txn).error == 0);
      UnlinkOp unlink{.parent = kRootInode, .name = "f", .holders = {{inode, {a.id}}}};
      REQUIRE(apply({.now = {6, 0}, .op = unlink}, *txn).error == 0);
    }
    txn->commit();
  }
  fixture.start();
  b.resume({});
  REQUIRE(b.error == 0);
  auto left = [&] { return orphansOf(*fixture.store.snapshot(), {a.id}).size(); };
  for (int second = 0; sessions(*fixture.store.snapshot()).size() == 2; ++second) {
    REQUIRE(second < 70);
    CHECK(left() == kOrphans);
    REQUIRE(b.renew());
    fixture.storage->close(kSteps);
    fixture.advance(1 * kj::SECONDS);
  }
  CHECK(left() > kOrphans / 2);
  auto unlinking = b.unlinking("goes on beside it");
  fixture.settle();
  fixture.storage->close(kSteps);
  CHECK(unlinking.wait(fixture.io.waitScope) == 0);
  CHECK(left() > 0);

  fixture.restart();
  b.resume({});
  a.resume({});
  CHECK(a.error == ESTALE);
  fixture.until([&] { return left() == 0; });
  CHECK(!loadNode(*fixture.store.snapshot(), first).ok());
  CHECK(problemsOf(*fixture.store.snapshot()) == std::vector<std::string>{});
  CHECK(b.renew());
}

TEST_CASE("after a restart the first change waits for the term of a client that does not return") {
  Fixture fixture;
  Client a(fixture, "a"), b(fixture, "b");
  a.open();
  a.create("f");
  fixture.restart();
  b.open();
  auto unlinking = b.unlinking("f");
  fixture.advance(9 * kj::SECONDS);
  CHECK(!unlinking.poll(fixture.io.waitScope));
  fixture.advance(2 * kj::SECONDS);
  CHECK(unlinking.wait(fixture.io.waitScope) == 0);
  a.resume({});
  CHECK(a.error == ESTALE);
}

TEST_CASE("a clock that was set back over a restart does not make newer changes look older") {
  Fixture fixture;
  Client a(fixture, "a");
  a.open();
  Time ahead{4'000'000'000, 7};
  {
    auto txn = fixture.store.begin();
    setApplied(*txn, appliedCount(*txn), ahead);
    txn->commit();
  }
  fixture.restart();
  a.resume({});
  auto file = a.create("f");
  CHECK(loadNode(*fixture.store.snapshot(), file)->attributes.ctime > ahead);
}

TEST_CASE("a request is executed once over a restart") {
  Fixture fixture;
  Client a(fixture, "a");
  a.open();
  auto fill = [](rpc::Operation::Builder op) {
    auto unlink = op.initUnlink();
    unlink.setParent(kRootInode.value);
    unlink.setName("f");
  };
  a.create("f");
  REQUIRE(a.executeAs(3, 9, fill).getReply().getError() == 0);
  fixture.restart();
  a.resume({});
  CHECK(a.executeAs(3, 9, fill).getReply().getError() == 0);
  CHECK(a.executeAs(3, 10, fill).getReply().getError() == ENOENT);
}

TEST_CASE("inode numbers go on after a restart") {
  Fixture fixture;
  Client a(fixture, "a");
  a.open();
  auto first = a.create("first");
  fixture.restart();
  a.resume({});
  CHECK(a.create("second").value > first.value);
}

TEST_CASE("files that were being written when the server died are still asked about") {
  Fixture fixture;
  SharedFile shared(fixture);
  auto& [ost, a, b, file] = shared;
  ost.notes->objects[objectsOf(fixture, file).front()] = 99;
  fixture.restart();
  REQUIRE(ost.registerOst() == 0);
  b.resume({});
  CHECK(b.getattr(file).getNode().getAttributes().getSizeBytes() == 99);

  // a comes back without it: nobody will report, so the MDS takes the size over.
  a.resume({});
  fixture.until(
      [&] { return loadNode(*fixture.store.snapshot(), file)->attributes.sizeBytes == 99; });
}

// Its lists would have counted, although other leaders may have lent the client more meanwhile.
TEST_CASE("a resumption that set out before the server began to lead is refused") {
  Fixture fixture;
  Client a(fixture, "a");
  a.open();
  fixture.restart();
  auto& scope = fixture.io.waitScope;
  auto endpoint = std::make_shared<Endpoint>(fixture.network, fixture.store, *fixture.log,
                                             kOnlyReplica, fixture.statistics, fixture.options);
  auto early = makeMdsRpc(endpoint, {}, std::make_shared<bool>());
  REQUIRE(early.helloRequest().send().wait(scope).getTerm() == 0);
  fixture.until([&] { return fixture.log->isServing(); });
  endpoint->core = {&fixture.server->core(), [](Core*) {}};
  auto call = early.openSessionRequest();
  auto request = call.initRequest();
  request.setFsname("trainfs");
  request.setCallback(kj::heap<FakeCallback>(a.notes));
  request.setResumeId(a.id);
  request.setResumeEpoch(a.epoch);
  CHECK_THROWS(call.send().wait(scope));
  CHECK(!endpoint->core->clients.sessions.allKnown());
  a.resume({});
  CHECK(a.error == 0);
}

}  // namespace trainfs::restart_test
