// Directory holds and batches: what other clients wait for, resent batches, failover and eviction.
#include <sys/stat.h>

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <string>
#include <vector>

#include "hold_fixture.h"
#include "mds/server/service/core.h"
#include "mds/state/accounting/quota.h"
#include "mds/state/model/keys.h"
#include "mds/state/namespace/held_directories.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/namespace.h"
#include "striping/layout.h"
#include "trainfs/protocol/object_id.h"
#include "trainfs/protocol/reserved_port.h"

namespace trainfs::async_dirops_test {

using namespace trainfs::mds;
using namespace trainfs::mds::test;
using namespace trainfs::mds::test::holds;

TEST_CASE("a hold needs its feature level") {
  Cluster cluster(kLevelReplication);
  CHECK(cluster.hold(cluster.a) == EOPNOTSUPP);
  CHECK(cluster.batch({holdEnd()}) == EOPNOTSUPP);
}

TEST_CASE("a changelog position needs its feature level, and root") {
  Cluster cluster(kLevelOwnedSnapshots);
  Connection root(cluster.fixture, true), user(cluster.fixture);
  CHECK(askingPosition(root).wait(cluster.fixture.io.waitScope).getError() == EOPNOTSUPP);
  CHECK(askingPosition(user).wait(cluster.fixture.io.waitScope).getError() == EPERM);
}

TEST_CASE("a changelog position waits for held directories, but only for a second") {
  Cluster cluster(kLevelBackups);
  auto& fixture = cluster.fixture;
  Connection tool(fixture, true);
  REQUIRE(tool.mds.registerChangelogRequest().send().wait(fixture.io.waitScope).getError() == 0);
  REQUIRE(cluster.hold(cluster.a) == 0);
  std::vector<uint64_t> writers;
  uint64_t last = 0;
  kj::Promise<int> position = askingPosition(tool).then([&](auto reply) {
    for (const uint64_t file : reply.getWriters()) writers.push_back(file);
    last = reply.getLast();
    return int{reply.getError()};
  });
  cluster.awaitRecall(position);
  REQUIRE(cluster.batch({createOf(cluster.number(0), "f")}) == 0);
  SECTION("the client returns the hold") {
    REQUIRE(cluster.batch({holdEnd()}) == 0);
  }
  SECTION("the client keeps it") {
    fixture.advance(2 * kj::SECONDS);
  }
  CHECK(position.wait(fixture.io.waitScope) == 0);
  CHECK(writers == std::vector{cluster.number(0).value});
  CHECK(last == 1);
}

TEST_CASE("a batch creates, reports and releases, and runs only once") {
  Cluster cluster;
  REQUIRE(cluster.hold(cluster.a) == 0);
  const InodeId old = cluster.number(0), file = cluster.number(1);
  const std::vector changes{createOf(old, "f"),
                            releaseOf(old),
                            unlinkOf(old, "f"),
                            createOf(file, "f"),
                            {.kind = Kind::kReport, .inode = file, .report = {.sizeBytes = 77}},
                            releaseOf(file),
                            holdEnd()};
  for (int round = 0; round < 2; ++round) {
    auto reply = cluster.send(cluster.a, 1, changes);
    REQUIRE(reply.getError() == 0);
    REQUIRE(reply.getReports().size() == 1);
    const auto attributes = reply.getReports()[0].getNode().getAttributes();
    CHECK(attributes.getSizeBytes() == 77);
    CHECK(attributes.getMode() == (S_IFREG | 0640));
    CHECK(attributes.getUid() == kUser);
    CHECK(cluster.problems().empty());
    cluster.fixture.restart();
    cluster.a.resume({});
    cluster.b.resume({});
  }
  CHECK(cluster.b.list() == Names{"f"});
  const auto view = cluster.fixture.store.snapshot();
  CHECK_FALSE(findInode(*view, old));
  CHECK(writersOf(*view, file).empty());
  CHECK(keysOf(*view, kReservationsPrefix).empty());
  CHECK(quotaOf(*view, QuotaKind::kUser, kUser).inodes.used == 1);
}

TEST_CASE("a hold recalls the directory from others, who then wait for its last batch") {
  Cluster cluster;
  REQUIRE(cluster.b.lookup("f").getKeepName());
  REQUIRE(cluster.hold(cluster.a) == 0);
  CHECK(std::ranges::count(cluster.b.notes->recalls, Recall{Kept::kDirectory, kRootInode}) == 1);
  CHECK(cluster.hold(cluster.b) == EBUSY);

  kj::Promise<int> request = nullptr;
  SECTION("a lookup") {
    request = cluster.lookingUp("f");
  }
  SECTION("an open by number") {
    request = cluster.b.opening(cluster.number(0), false);
  }
  SECTION("an unlink, which the store alone would fail") {
    request = cluster.b.unlinking("f");
  }
  cluster.awaitRecall(request);
  CHECK(cluster.hold(cluster.a) == EBUSY);
  REQUIRE(cluster.batch({createOf(cluster.number(0), "f"), holdEnd()}) == 0);
  CHECK(request.wait(cluster.fixture.io.waitScope) == 0);
  CHECK(cluster.hold(cluster.a) == EBUSY);
  CHECK(cluster.problems().empty());
}

TEST_CASE("a file from a batch is recalled from its creator") {
  Cluster cluster;
  REQUIRE(cluster.hold(cluster.a) == 0);
  const InodeId file = cluster.number(0);
  REQUIRE(cluster.batch({createOf(file, "f"), releaseOf(file), holdEnd()}) == 0);
  REQUIRE(cluster.b.unlink("f") == 0);
  const auto& recalls = cluster.a.notes->recalls;
  CHECK(std::ranges::count(recalls, Recall{Kept::kNames, kRootInode, "f"}) == 1);
  CHECK(std::ranges::count(recalls, Recall{Kept::kData, file}) == 1);
}

TEST_CASE("a batched unlink keeps a file that another client has open") {
  Cluster cluster;
  const InodeId file = cluster.a.create("f");
  REQUIRE(cluster.b.openFile(file) == 0);
  REQUIRE(cluster.hold(cluster.a, 0) == 0);
  auto getattr = KJ_ASSERT_NONNULL(cluster.b.session).getattrRequest();
  getattr.setInode(file.value);
  auto links = getattr.send().then([](auto reply) {
    return reply.getError() != 0 ? -1
                                 : static_cast<int>(reply.getNode().getAttributes().getLinks());
  });
  cluster.awaitRecall(links);
  REQUIRE(cluster.batch({unlinkOf(file, "f"), holdEnd()}) == 0);
  CHECK(links.wait(cluster.fixture.io.waitScope) == 0);
  cluster.b.release(file);
  CHECK_FALSE(findInode(*cluster.fixture.store.snapshot(), file));
}

TEST_CASE("a new leader knows the holds before their clients resume") {
  Cluster cluster;
  REQUIRE(cluster.hold(cluster.a) == 0);
  cluster.fixture.restart();
  cluster.b.resume({});
  auto lookup = cluster.lookingUp("f");
  cluster.fixture.settle();
  REQUIRE_FALSE(lookup.poll(cluster.fixture.io.waitScope));
  cluster.a.resume({});
  cluster.fixture.advance(cluster.fixture.options.tick);
  cluster.awaitRecall(lookup);
  const InodeId last = cluster.number(7);
  REQUIRE(cluster.batch({createOf(last, "f"), releaseOf(last), holdEnd()}) == 0);
  CHECK(lookup.wait(cluster.fixture.io.waitScope) == 0);
  CHECK(cluster.b.create("g") > last);
}

TEST_CASE("an eviction ends the hold and destroys the objects of unused numbers") {
  Cluster cluster;
  auto& fixture = cluster.fixture;
  REQUIRE(cluster.hold(cluster.a) == 0);
  const InodeId kept = cluster.number(0), lost = cluster.number(1);
  auto& objects = cluster.ost.notes->objects;
  for (const InodeId inode : {kept, lost}) {
    const auto layout = findReservation(*fixture.store.snapshot(), inode)->layout;
    objects[objectIdHex(striping::objectsOf(inode, layout, false).front().object)] = 5;
  }
  REQUIRE(cluster.batch({createOf(kept, "kept")}) == 0);
  if (Connection root(fixture, /*ofRoot=*/true); mayBindReservedPort()) {
    auto check = root.mds.mendObjectsRequest().send().wait(fixture.io.waitScope).getCheck();
    while (!check.nextRequest().send().wait(fixture.io.waitScope).getEnd()) {
    }
    CHECK(objects.size() == 2);
  }

  auto lookup = cluster.lookingUp("lost");
  cluster.awaitRecall(lookup);
  for (int second = 0; second < 30 && objects.size() == 2; ++second) {
    cluster.b.renew();
    cluster.ost.renew();
    fixture.advance(1 * kj::SECONDS);
  }
  CHECK(lookup.wait(fixture.io.waitScope) == ENOENT);
  REQUIRE(objects.size() == 1);
  CHECK(objects.begin()->first == objectsOf(fixture, kept).front());
  CHECK(heldDirectories(*fixture.store.snapshot()).empty());
  CHECK(cluster.problems().empty());
}

TEST_CASE("an eviction recovers the size of a file whose batched create is in the log") {
  Cluster cluster;
  auto& fixture = cluster.fixture;
  auto& core = fixture.server->core();
  REQUIRE(cluster.hold(cluster.a) == 0);
  const InodeId file = cluster.number(0);
  const auto layout = findReservation(*fixture.store.snapshot(), file)->layout;
  auto& ost = *cluster.ost.notes;
  ost.objects[objectIdHex(striping::objectsOf(file, layout, false).front().object)] = 5;

  const auto session = core.clients.sessions.find({cluster.a.id});
  fixture.storage->close();
  const auto batch = Cluster::sending(cluster.a, 1, {createOf(file, "f")});
  fixture.until([&] { return session->batchesInLog == 1; });
  core.service.evict(session, "the test evicts it");
  for (int second = 0; second < 30 && ost.fenced.empty(); ++second) {
    cluster.ost.renew();
    fixture.advance(1 * kj::SECONDS);
  }
  fixture.settle();
  CHECK_FALSE(ost.fenced.empty());
  CHECK_FALSE(findInode(*fixture.store.snapshot(), file));
  fixture.storage->open();

  fixture.until([&] {
    return !core.clients.sessions.find(session->id) &&
           writtenBy(*fixture.store.snapshot(), kMdsItself).empty();
  });
  const auto record = findInode(*fixture.store.snapshot(), file);
  REQUIRE(record);
  CHECK(record->attributes.sizeBytes == 5);
  CHECK(cluster.problems().empty());
}

TEST_CASE("a change that breaks the rules fails without stopping its batch") {
  Cluster cluster;
  const InodeId other = cluster.a.create("other");
  CHECK(cluster.batch({unlinkOf(other, "other")}) == ENOLCK);
  REQUIRE(cluster.hold(cluster.a) == 0);
  CHECK(cluster.send(cluster.b, 1, {createOf(cluster.number(0), "f")}).getError() == ENOLCK);
  CHECK(cluster.batch({createOf(cluster.number(8), "f")}) == ENOLCK);
  CHECK(cluster.batch({createOf(cluster.number(0), "a/b")}) == EINVAL);
  CHECK(cluster.batch({unlinkOf(cluster.number(0), "other")}) == EIO);
  CHECK(cluster.batch({createOf(cluster.number(1), "other"), createOf(cluster.number(2), "f")}) ==
        EEXIST);
  CHECK(cluster.a.list() == Names{"f", "other"});
  CHECK(cluster.problems().empty());
}

TEST_CASE("a batch cannot date a file after the clock of the MDS") {
  Cluster cluster;
  REQUIRE(cluster.hold(cluster.a) == 0);
  auto create = createOf(cluster.number(0), "f");
  create.time.seconds = INT64_MAX;
  auto reply = cluster.send(cluster.a, 1, {create});
  CHECK(reply.getRetimed());
  CHECK(cluster.a.getattr(create.inode).getNode().getAttributes().getCtime().getSeconds() <=
        reply.getNow().getSeconds());
}

TEST_CASE("a hold has a limited number of grants, and none under a quota limit") {
  Cluster cluster;
  for (size_t i = 0; i < kGrantsPerHoldMax; ++i) REQUIRE(cluster.hold(cluster.a, 1) == 0);
  CHECK(cluster.hold(cluster.a, 1) == EAGAIN);
  const InodeId file = cluster.number(0);
  REQUIRE(cluster.batch({createOf(file, "f")}) == 0);
  CHECK(cluster.hold(cluster.a, 1) == 0);

  cluster.change(
      [](Txn& txn) { setLimits(txn, QuotaKind::kUser, {.id = kUser, .inodes = {.hard = 1}}, {}); });
  cluster.a.resume({{file, true}});
  CHECK(cluster.hold(cluster.a, 1) == EDQUOT);
  // The caller of this create has had its reply.
  CHECK(cluster.batch({createOf(cluster.number(0), "g")}) == 0);
}

TEST_CASE("a full store refuses holds, and delays batches instead of failing them") {
  Cluster cluster;
  cluster.fixture.storage->setRoom(Room::kReserve);
  CHECK(cluster.hold(cluster.a) == ENOSPC);
  CHECK(cluster.b.lookup("f").getError() == ENOENT);

  cluster.fixture.storage->setRoom(Room::kPlenty);
  REQUIRE(cluster.hold(cluster.a) == 0);
  const std::vector changes{createOf(cluster.number(0), "f")};
  cluster.fixture.storage->setRoom(Room::kNone);
  CHECK_THROWS(cluster.send(cluster.a, 1, changes));
  cluster.fixture.storage->setRoom(Room::kReserve);
  CHECK(cluster.send(cluster.a, 1, changes).getError() == 0);
  CHECK(cluster.a.list() == Names{"f"});
}

TEST_CASE("a client that resumes while a batched unlink is in the log does not keep the file") {
  Cluster cluster;
  auto& fixture = cluster.fixture;
  const InodeId file = cluster.a.create("f");
  REQUIRE(cluster.hold(cluster.a, 0) == 0);
  fixture.restart();
  cluster.a.resume({});
  fixture.settle();

  fixture.storage->close();
  auto batch = Cluster::sending(cluster.a, 1, {unlinkOf(file, "f"), holdEnd()});
  fixture.settle();  // b has not resumed, so it may have the file open
  auto resumed = cluster.b.opening(cluster.b.id);
  fixture.settle();
  fixture.storage->open();

  REQUIRE(batch.wait(fixture.io.waitScope).getError() == 0);
  resumed.wait(fixture.io.waitScope);
  REQUIRE(cluster.b.error == 0);
  CHECK_FALSE(findInode(*fixture.store.snapshot(), file));
}

}  // namespace trainfs::async_dirops_test
