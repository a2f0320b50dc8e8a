// The renames and links of a batch.
#include <catch2/catch_test_macros.hpp>
#include <string>
#include <vector>

#include "hold_fixture.h"
#include "mds/server/service/core.h"
#include "mds/state/accounting/quota.h"
#include "mds/state/namespace/inodes.h"

namespace trainfs::queued_renames_test {

using namespace trainfs::mds;
using namespace trainfs::mds::test;
using namespace trainfs::mds::test::holds;

BatchedChange renameOf(InodeId file, const std::string& from, const std::string& to,
                       InodeId replaced = kNoInode, InodeId into = kRootInode) {
  return {.kind = Kind::kRename,
          .directory = kRootInode,
          .inode = file,
          .name = from,
          .otherDirectory = into,
          .newName = to,
          .replaced = replaced};
}
BatchedChange nameOf(Kind kind, InodeId directory, InodeId file, const std::string& name) {
  return {.kind = kind,
          .directory = directory,
          .inode = file,
          .name = name,
          .otherDirectory = kRootInode};
}

// Client `a` holds the root and /directory, and has closed the files /draft and /good.
struct Files : Cluster {
  explicit Files(FeatureLevel level = kLevelSmallFiles) : Cluster(level) {
    REQUIRE(hold(a) == 0);
    REQUIRE(batch({createOf(draft(), "draft"), releaseOf(draft()), createOf(good(), "good"),
                   releaseOf(good()),
                   nameOf(Kind::kMkdir, kRootInode, directory(), "directory")}) == 0);
  }
  InodeId draft() const { return number(0); }
  InodeId good() const { return number(1); }
  InodeId directory() const { return number(2); }

  InodeId at(const std::string& name, InodeId parent = kRootInode) {
    const auto node = mds::lookup(*fixture.store.snapshot(), parent, name);
    return node ? node->attributes.inode : kNoInode;
  }
  bool exists(InodeId inode) { return findInode(*fixture.store.snapshot(), inode).has_value(); }
  bool isUnchanged() { return at("draft") == draft() && at("good") == good(); }
};

TEST_CASE("the renames of a batch need their feature level") {
  Files files(kLevelSafeBuckets);
  CHECK(files.batch({renameOf(files.draft(), "draft", "new")}) == EOPNOTSUPP);
  CHECK(files.isUnchanged());
}

TEST_CASE("a batch renames, replaces and links files, and runs only once") {
  Files files;
  const std::vector changes{renameOf(files.draft(), "draft", "good", files.good()),
                            nameOf(Kind::kLink, files.directory(), files.draft(), "linked"),
                            nameOf(Kind::kUnlinkExtra, kRootInode, files.draft(), "good")};
  for (int round = 0; round < 2; ++round) {
    REQUIRE(files.send(files.a, 2, changes).getError() == 0);
    CHECK(files.problems().empty());
    files.fixture.restart();
    files.a.resume({});
    files.b.resume({});
  }
  CHECK(files.a.list() == Names{"directory"});
  CHECK(files.at("linked", files.directory()) == files.draft());
  CHECK_FALSE(files.exists(files.good()));
  CHECK(quotaOf(*files.fixture.store.snapshot(), QuotaKind::kUser, kUser).inodes.used == 2);
}

TEST_CASE("a batch replaces only the file that its client has seen") {
  Files files;
  CHECK(files.batch({renameOf(files.draft(), "draft", "good")}) == EEXIST);
  CHECK(files.batch({renameOf(files.draft(), "draft", "good", files.number(7))}) == EIO);
  CHECK(files.batch({renameOf(files.number(7), "draft", "good", files.good())}) == EIO);
  CHECK(files.batch({renameOf(files.draft(), "draft", "directory", files.directory())}) == EIO);
  CHECK(files.batch({renameOf(files.directory(), "directory", "new")}) == EIO);
  CHECK(files.batch({nameOf(Kind::kUnlinkExtra, kRootInode, files.good(), "good")}) == EIO);
  CHECK(files.isUnchanged());
}

TEST_CASE("a batch changes only names that its holds cover") {
  Files files;
  const InodeId other = files.directory();
  REQUIRE(files.batch({nameOf(Kind::kLink, other, files.good(), "second"),
                       createOf(files.number(3), "third"),
                       renameOf(files.number(3), "third", "third", kNoInode, other),
                       {.kind = Kind::kReturnHold, .directory = other}}) == 0);
  CHECK(files.batch({renameOf(files.draft(), "draft", "new", kNoInode, other)}) == ENOLCK);
  CHECK(files.batch({nameOf(Kind::kLink, other, files.draft(), "new")}) == ENOLCK);
  CHECK(files.batch({nameOf(Kind::kLink, kRootInode, files.number(3), "new")}) == ENOLCK);
  CHECK(files.batch({nameOf(Kind::kUnlinkExtra, kRootInode, files.good(), "good")}) == ENOLCK);
  CHECK(files.batch({renameOf(files.draft(), "draft", "good", files.good())}) == EIO);
  CHECK(files.isUnchanged());
}

TEST_CASE("after a failed change, a batch replaces no file and goes on with the rest") {
  Files files;
  const BatchedChange failing{.kind = Kind::kSetAttr,
                              .directory = kRootInode,
                              .inode = files.draft(),
                              .attributes = {.mask = kSetFlags}};
  CHECK(files.batch({failing, renameOf(files.draft(), "draft", "good", files.good()),
                     nameOf(Kind::kLink, kRootInode, files.draft(), "linked"),
                     unlinkOf(files.draft(), "draft"), createOf(files.number(3), "later")}) ==
        EINVAL);
  CHECK(files.isUnchanged());
  CHECK(files.at("linked") == kNoInode);
  CHECK(files.at("later") == files.number(3));
}

TEST_CASE("a file that a batch replaces stays for another client's handle") {
  Cluster cluster(kLevelSmallFiles);
  const InodeId old = cluster.b.create("name");
  REQUIRE(cluster.b.openFile(old) == 0);
  REQUIRE(cluster.hold(cluster.a) == 0);
  const InodeId draft = cluster.number(0);
  REQUIRE(cluster.batch(
              {createOf(draft, "draft"), renameOf(draft, "draft", "name", old), holdEnd()}) == 0);
  CHECK(cluster.b.getattr(old).getError() == 0);
  cluster.b.release(old);
  CHECK(cluster.b.getattr(old).getError() == ESTALE);
}

TEST_CASE("a batch does not rename a file in which another client has lost a write") {
  Files files;
  const std::string loser = "b";
  auto& guards = files.fixture.server->core().clients.leases.holds().guards();
  CHECK(files.a.lookup("draft").getNode().getLease() != 0);
  guards.add(&loser, files.draft());
  CHECK(files.a.lookup("draft").getNode().getLease() == 0);
  CHECK(files.batch({renameOf(files.draft(), "draft", "good", files.good())}) == EIO);
  CHECK(files.isUnchanged());
  guards.remove(&loser, files.draft());
  CHECK(files.batch({renameOf(files.draft(), "draft", "good", files.good())}) == 0);
}

}  // namespace trainfs::queued_renames_test
