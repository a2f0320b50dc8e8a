// The batches of write-behind: trees, attributes, and holds under inode quotas.
#include <sys/stat.h>

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <string>
#include <vector>

#include "hold_fixture.h"
#include "mds/coordination/leases/reserved_quota.h"
#include "mds/server/service/core.h"
#include "mds/state/accounting/quota.h"
#include "mds/state/namespace/held_directories.h"
#include "mds/state/namespace/inodes.h"
#include "trainfs/protocol/tree_step.h"

namespace trainfs::write_behind_test {

using namespace trainfs::mds;
using namespace trainfs::mds::test;
using namespace trainfs::mds::test::holds;

BatchedChange entryOf(Kind kind, InodeId directory, InodeId inode, const std::string& name) {
  return {.kind = kind, .directory = directory, .inode = inode, .name = name, .target = "target"};
}
BatchedChange settingOf(InodeId directory, InodeId inode, uint32_t mask) {
  return {.kind = Kind::kSetAttr,
          .directory = directory,
          .inode = inode,
          .attributes = {.mask = mask, .mode = 0751, .mtime = {77, 0}}};
}
BatchedChange holdEndOf(InodeId directory) {
  return {.kind = Kind::kReturnHold, .directory = directory};
}

TEST_CASE("the changes of write-behind need their feature level") {
  Cluster cluster(kLevelBackups);
  REQUIRE(cluster.hold(cluster.a) == 0);
  CHECK(cluster.batch({entryOf(Kind::kMkdir, kRootInode, cluster.number(0), "d")}) == EOPNOTSUPP);
  CHECK(cluster.a.list().empty());
}

TEST_CASE("a batch makes a tree with the numbers of its top, and runs only once") {
  Cluster cluster(kLevelWriteBehind);
  REQUIRE(cluster.hold(cluster.a) == 0);
  const InodeId directory = cluster.number(0), file = cluster.number(1), link = cluster.number(2);
  const std::vector changes{entryOf(Kind::kMkdir, kRootInode, directory, "d"),
                            entryOf(Kind::kCreate, directory, file, "f"),
                            settingOf(directory, file, kSetMode | kSetMtime),
                            releaseOf(file),
                            entryOf(Kind::kSymlink, directory, link, "s"),
                            settingOf(directory, directory, kSetMtime),
                            holdEnd()};
  for (int round = 0; round < 2; ++round) {
    REQUIRE(cluster.send(cluster.a, 1, changes).getError() == 0);
    CHECK(cluster.problems().empty());
    cluster.fixture.restart();
    cluster.a.resume({});
    cluster.b.resume({});
  }
  {
    const auto view = cluster.fixture.store.snapshot();
    const auto made = findInode(*view, file)->attributes;
    CHECK(made.mode == (S_IFREG | 0751));
    CHECK(made.mtime == Time{77, 0});
    CHECK(made.settings == 1);
    CHECK(findInode(*view, link)->target == "target");
    CHECK(findInode(*view, directory)->attributes.mtime == Time{77, 0});
    CHECK(findInode(*view, kRootInode)->attributes.links == 3);
    CHECK(quotaOf(*view, QuotaKind::kUser, kUser).inodes.used == 3);
    REQUIRE(heldDirectories(*view).size() == 1);
    CHECK(heldDirectories(*view).front().second == directory);
  }
  CHECK(cluster.send(cluster.a, 2, {holdEndOf(directory)}).getError() == 0);
  CHECK(heldDirectories(*cluster.fixture.store.snapshot()).empty());
}

TEST_CASE("other clients wait for the hold of a directory that a batch has made") {
  Cluster cluster(kLevelWriteBehind);
  REQUIRE(cluster.hold(cluster.a) == 0);
  const InodeId directory = cluster.number(0);
  REQUIRE(cluster.batch({entryOf(Kind::kMkdir, kRootInode, directory, "d"), holdEnd()}) == 0);
  auto lookup = cluster.lookingUp("d");
  cluster.awaitRecall(lookup);
  REQUIRE(cluster.batch({holdEndOf(directory)}) == 0);
  CHECK(lookup.wait(cluster.fixture.io.waitScope) == 0);
}

TEST_CASE("a hold that is only a guess takes no delegation away") {
  Cluster cluster(kLevelWriteBehind);
  cluster.ifAlone = true;
  REQUIRE(cluster.b.lookup("f").getKeepName());
  CHECK(cluster.hold(cluster.a, 0) == EBUSY);
  CHECK(std::ranges::count(cluster.b.notes->recalls, Recall{Kept::kDirectory, kRootInode}) == 0);
  CHECK(cluster.hold(cluster.b, 0) == 0);
}

TEST_CASE("a batch changes and removes only what its holds cover") {
  Cluster cluster(kLevelWriteBehind);
  REQUIRE(cluster.hold(cluster.a) == 0);
  const InodeId held = cluster.number(0), returned = cluster.number(1), link = cluster.number(2);
  REQUIRE(cluster.batch({entryOf(Kind::kMkdir, kRootInode, held, "held"),
                         entryOf(Kind::kMkdir, kRootInode, returned, "returned"),
                         entryOf(Kind::kSymlink, held, link, "s"), holdEndOf(returned)}) == 0);
  CHECK(cluster.batch({entryOf(Kind::kSymlink, returned, cluster.number(3), "s")}) == ENOLCK);
  CHECK(cluster.batch({entryOf(Kind::kRmdir, kRootInode, returned, "returned")}) == ENOLCK);
  CHECK(cluster.batch({settingOf(returned, returned, kSetMode)}) == ENOLCK);
  CHECK(cluster.batch({settingOf(kRootInode, returned, kSetMode)}) == EIO);
  CHECK(cluster.batch({settingOf(kRootInode, link, kSetMtime)}) == EIO);
  CHECK(cluster.batch({settingOf(held, held, kSetFlags)}) == EINVAL);
  CHECK(cluster.batch({entryOf(Kind::kRmdir, kRootInode, held, "held")}) == ENOTEMPTY);
  CHECK(cluster.batch({entryOf(Kind::kUnlink, held, link, "s"),
                       entryOf(Kind::kRmdir, kRootInode, held, "held")}) == 0);
  CHECK(cluster.a.list() == Names{"returned"});
  CHECK(heldDirectories(*cluster.fixture.store.snapshot()).size() == 1);
  CHECK(cluster.problems().empty());
}

TEST_CASE("write-behind gets numbers under an inode limit only while that is far away") {
  Cluster cluster(kLevelWriteBehind);
  const auto limitTo = [&](uint64_t inodes) {
    cluster.change([&](Txn& txn) {
      setLimits(txn, QuotaKind::kUser, {.id = kUser, .inodes = {.hard = inodes}}, {});
    });
    REQUIRE(cluster.ost.registerOst() == 0);
    cluster.a.resume({});
    cluster.b.resume({});
  };
  cluster.writesBehind = true;
  limitTo(kGrantsPerHoldMax * kNumbersPerGrantMax);
  CHECK(cluster.hold(cluster.a) == EDQUOT);
  limitTo(100'000);
  cluster.writesBehind = false;
  CHECK(cluster.hold(cluster.a) == EDQUOT);
  cluster.writesBehind = true;
  CHECK(cluster.hold(cluster.a) == 0);
}

TEST_CASE("each MDT reserves only its share of the inodes that a quota has left") {
  Cluster cluster(kLevelWriteBehind);
  cluster.change([](Txn& txn) {
    setLimits(txn, QuotaKind::kUser, {.id = kUser, .inodes = {.hard = 3000}}, {});
  });
  const auto admits = [&](size_t mdts) {
    return quotasAdmitNumbers(*cluster.fixture.store.snapshot(),
                              cluster.fixture.server->core().clients.leases.holds(), kRootInode,
                              {.uid = kUser}, mdts);
  };
  CHECK(admits(2));
  CHECK_FALSE(admits(3));
}

TEST_CASE("the copy of a tree recalls reserved numbers near an inode limit") {
  Cluster cluster(kLevelWriteBehind);
  auto& fixture = cluster.fixture;
  cluster.change([](Txn& txn) {
    // The lowest limit that admits a hold with numbers.
    setLimits(txn, QuotaKind::kUser, {.id = kUser, .inodes = {.hard = 1536}}, {});
  });
  REQUIRE(cluster.ost.registerOst() == 0);
  cluster.a.resume({});
  cluster.b.resume({});
  cluster.writesBehind = true;
  REQUIRE(cluster.hold(cluster.a, kNumbersPerGrantMax) == 0);
  const InodeId top = cluster.number(0), source = cluster.number(1), target = cluster.number(2);
  std::vector changes{entryOf(Kind::kMkdir, kRootInode, top, "top"),
                      entryOf(Kind::kMkdir, top, source, "source"),
                      entryOf(Kind::kMkdir, top, target, "target")};
  for (uint32_t i = 3; i < kNumbersPerGrantMax; ++i)
    changes.push_back(entryOf(Kind::kSymlink, source, cluster.number(i), std::to_string(i)));
  for (const InodeId directory : {top, source, target}) {
    changes.push_back(settingOf(directory, directory, kSetMode));
    changes.back().attributes.mode = S_IRWXU;
    changes.push_back(holdEndOf(directory));
  }
  REQUIRE(cluster.batch(changes) == 0);

  auto request = KJ_ASSERT_NONNULL(cluster.b.session).treeStepRequest();
  request.setWork(static_cast<uint8_t>(TreeWork::kCopy));
  request.setSource(source.value);
  request.setTarget(target.value);
  request.initIdentity().setUid(kUser);
  kj::Promise<int> copy = request.send().then([](auto reply) { return int{reply.getError()}; });
  fixture.settle();
  fixture.advance(100 * kj::MILLISECONDS);
  cluster.awaitRecall(copy);
  REQUIRE(cluster.batch({holdEnd()}) == 0);
  for (int round = 0; round < 100 && !copy.poll(fixture.io.waitScope); ++round)
    fixture.advance(10 * kj::MILLISECONDS);
  CHECK(copy.wait(fixture.io.waitScope) == 0);
}

TEST_CASE("a changelog position also waits for the holds of queued directories") {
  Cluster cluster(kLevelWriteBehind);
  auto& fixture = cluster.fixture;
  Connection tool(fixture, true);
  REQUIRE(tool.mds.registerChangelogRequest().send().wait(fixture.io.waitScope).getError() == 0);
  REQUIRE(cluster.hold(cluster.a) == 0);
  kj::Promise<int> last =
      askingPosition(tool).then([](auto reply) { return static_cast<int>(reply.getLast()); });
  cluster.awaitRecall(last);
  cluster.a.notes->holdRecalls.clear();
  const InodeId made = cluster.number(0);
  REQUIRE(cluster.batch({entryOf(Kind::kMkdir, kRootInode, made, "d"), holdEnd()}) == 0);
  cluster.awaitRecall(last);
  REQUIRE(cluster.batch({settingOf(made, made, kSetMode), holdEndOf(made)}) == 0);
  CHECK(last.wait(fixture.io.waitScope) == 2);
}

}  // namespace trainfs::write_behind_test
