// What holds mean for other clients: their cached files, and their renames of the trees above.
#include <catch2/catch_test_macros.hpp>
#include <string>

#include "hold_fixture.h"
#include "mds/server/activity/loss_table.h"
#include "mds/server/service/core.h"

namespace trainfs::held_trees_test {

using namespace trainfs::mds;
using namespace trainfs::mds::test;
using namespace trainfs::mds::test::holds;

BatchedChange mkdirOf(InodeId parent, InodeId inode, const std::string& name) {
  return {.kind = Kind::kMkdir, .directory = parent, .inode = inode, .name = name};
}
BatchedChange returnOf(InodeId directory) {
  return {.kind = Kind::kReturnHold, .directory = directory};
}

// There are /step/rank and /other, and `a` holds only /step/rank.
struct HeldTree : Cluster {
  HeldTree() : Cluster(kLevelWriteBehind) {
    REQUIRE(hold(a) == 0);
    REQUIRE(batch({mkdirOf(kRootInode, step(), "step"), mkdirOf(step(), rank(), "rank"),
                   mkdirOf(kRootInode, other(), "other"), returnOf(step()), returnOf(other()),
                   holdEnd()}) == 0);
  }
  InodeId step() const { return number(0); }
  InodeId rank() const { return number(1); }
  InodeId other() const { return number(2); }

  // The new name has a "+" at its end.
  kj::Promise<int> renaming(Client& client, const std::string& name, InodeId into = kRootInode) {
    auto request = KJ_ASSERT_NONNULL(client.session).executeRequest();
    request.setSlot(3);
    request.setSequence(++sequence);
    auto op = request.initOp().initRename();
    op.setParent(kRootInode.value);
    op.setName(name.c_str());
    op.setNewParent(into.value);
    op.setNewName((name + "+").c_str());
    return request.send().then([](auto reply) { return int{reply.getReply().getError()}; });
  }
  int rename(Client& client, const std::string& name, InodeId into = kRootInode) {
    return renaming(client, name, into).wait(fixture.io.waitScope);
  }
  DirectoryHolds& held() { return fixture.server->core().clients.leases.holds(); }
  void awaitEviction() {
    for (int second = 0; second < 100 && !held().empty(); ++second) {
      b.renew();
      ost.renew();
      fixture.advance(1 * kj::SECONDS);
    }
    REQUIRE(held().empty());
  }

  uint64_t sequence = 0;
};

TEST_CASE("a rename waits for the holds of other clients in its tree") {
  HeldTree tree;
  std::string name = "step";
  SECTION("and for no others") {
    CHECK(tree.rename(tree.b, "other") == 0);
  }
  SECTION("also if the holder has moved them there") {
    CHECK(tree.rename(tree.a, "step", tree.other()) == 0);
    name = "other";
  }
  CHECK(tree.a.notes->holdRecalls.empty());
  auto renamed = tree.renaming(tree.b, name);
  tree.awaitRecall(renamed);
  REQUIRE(tree.batch({returnOf(tree.rank())}) == 0);
  CHECK(renamed.wait(tree.fixture.io.waitScope) == 0);
}

TEST_CASE("a rename that evicts a holder fails once, also if it is resent") {
  HeldTree tree;
  auto renamed = tree.renaming(tree.b, "step");
  tree.awaitRecall(renamed);
  tree.awaitEviction();
  tree.fixture.advance(1 * kj::SECONDS);
  CHECK(renamed.wait(tree.fixture.io.waitScope) == EIO);
  --tree.sequence;
  CHECK(tree.rename(tree.b, "step") == EIO);
  CHECK(tree.rename(tree.b, "step") == 0);
}

TEST_CASE("a refused rename leaves the error for the directories below it") {
  HeldTree tree;
  tree.awaitEviction();
  CHECK(tree.rename(tree.b, "step") == EIO);
  CHECK(!tree.held().guards().admitRename(tree.rank(), "b"));
}

TEST_CASE("an abandoned hold fails no rename") {
  HeldTree tree;
  tree.awaitEviction();
  SECTION("of another tree") {
    CHECK(tree.rename(tree.b, "other") == 0);
    CHECK(tree.rename(tree.b, "step") == EIO);
  }
  SECTION("by the evicted client, or after that") {
    Client again(tree.fixture, "a");
    again.open();
    CHECK(tree.rename(again, "step") == 0);
    CHECK(tree.rename(tree.b, "step+") == 0);
  }
  SECTION("after its directory was removed") {
    tree.b.execute([&](rpc::Operation::Builder op) {
      op.initRmdir().setParent(tree.step().value);
      op.getRmdir().setName("rank");
    });
    CHECK(tree.rename(tree.b, "step") == 0);
  }
  SECTION("after an hour") {
    tree.held().abandoned().expire(tree.fixture.timer.now() + AbandonedHolds::kLifetime);
    CHECK(tree.rename(tree.b, "step") == 0);
  }
}

TEST_CASE("announced losses are limited in number and time") {
  HeldTree tree;
  RenameGuards& guards = tree.held().guards();
  AnnouncedLosses announced(guards);
  const kj::TimePoint now = tree.fixture.timer.now();
  announced.replace({1}, "a", {{tree.other(), 1}}, now);
  CHECK(guards.contains(tree.other()));
  for (uint64_t i = 0; i < AnnouncedLosses::kSessionsMax; ++i)
    announced.replace({2 + i}, "a", {{tree.step(), 1}}, now + (1 * kj::SECONDS));
  CHECK(!guards.contains(tree.other()));
  CHECK(guards.contains(tree.step()));
  announced.expire(now + (2 * kj::HOURS));
  CHECK(guards.empty());
}

TEST_CASE("a hold is refused only while another client may cache much file data") {
  Cluster cluster;
  const InodeId file = cluster.a.create("f");
  SECTION("a small file") {
    REQUIRE(cluster.a.truncate(file, 100 * kKiB) == 0);
    cluster.b.lookup("f");
    CHECK(cluster.hold(cluster.a) == 0);
  }
  SECTION("a large file") {
    REQUIRE(cluster.a.truncate(file, 4 * kMiB) == 0);
    cluster.b.lookup("f");
    CHECK(cluster.hold(cluster.a) == EBUSY);
    REQUIRE(cluster.a.unlink("f") == 0);
    CHECK(cluster.hold(cluster.a) == 0);
  }
  SECTION("a large file that it has not seen") {
    REQUIRE(cluster.a.truncate(file, 4 * kMiB) == 0);
    cluster.b.lookup("absent");
    CHECK(cluster.hold(cluster.a) == 0);
  }
}

TEST_CASE("reports of losses are limited in number and time") {
  LossTable table;
  for (size_t i = 0; i < 2 * activity::kLossesPerViewMax; ++i)
    table.add({.count = 1, .ageSeconds = 10, .client = std::to_string(i)}, 0, i);
  CHECK(table.list(0).size() == activity::kLossesPerViewMax);
  CHECK(table.list(activity::kLossShownSeconds * 1000).empty());
}

}  // namespace trainfs::held_trees_test
