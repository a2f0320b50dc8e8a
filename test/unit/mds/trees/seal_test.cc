// What a seal refuses before and from kLevelOwnedSnapshots, and the scan that uncharges.
#include <catch2/generators/catch_generators.hpp>

#include "mds/state/accounting/quota.h"
#include "mds/state/model/keys.h"
#include "mds/state/model/records.h"
#include "unit/mds/trees/tree_fixture.h"

namespace trainfs::mds::seal_test {

// The files belong to kTreeOwner.
struct Snapshot : TreeFixture {
  InodeId home = make(kRootInode, "home", S_IFDIR | 0777);
  InodeId snapshots = directory(home, kSnapshotsName);
  InodeId top = makeFor(kTreeOwner, snapshots, "top", S_IFDIR | 0777);
  InodeId inner = makeFor(kTreeOwner, top, "inner", S_IFDIR | 0777);
  InodeId data = makeFor(kTreeOwner, top, "data", S_IFREG | 0666);

  explicit Snapshot(FeatureLevel level, const TreeUser& maker = kTreeAdministrator)
      : TreeFixture(level) {
    REQUIRE(mark(home, kHasSnapshots) == 0);
    for (const InodeId inode : {data, inner, top}) REQUIRE(mark(inode, kSealed, maker) == 0);
  }
  uint64_t charged() {
    return quotaOf(*view(), QuotaKind::kUser, kTreeOwner.identity.uid).inodes.used;
  }
};

TEST_CASE("a seal refuses changes of names and attributes at every level", "[mds]") {
  Snapshot fs(GENERATE(kLevelClockSteps, kLevelOwnedSnapshots));
  fs.file(fs.home, "other");
  const auto before = fs.content();
  const std::vector<Operation> changes = {fs.creation(fs.top, "new", S_IFREG | 0644),
                                          UnlinkOp{fs.top, "data"},
                                          RmdirOp{fs.top, "inner"},
                                          LinkOp{fs.data, fs.home, "link"},
                                          RenameOp{fs.top, "data", fs.home, "moved"},
                                          RenameOp{fs.home, "other", fs.top, "data"},
                                          RenameOp{fs.snapshots, "top", fs.snapshots, "renamed"},
                                          SetAttrOp{.inode = fs.data, .mask = kSetSize},
                                          SetAttrOp{.inode = fs.top, .mask = kSetMode},
                                          SetXattrOp{fs.data, "user.a", "value"},
                                          SetLayoutOp{fs.data, placedLayout()}};
  for (size_t i = 0; i < changes.size(); ++i) {
    CAPTURE(i);
    CHECK(fs.error(changes[i], fs.writer) == EROFS);
  }
  CHECK((fs.content() == before));
}

TEST_CASE("level 9 closes the ways around a seal, and level 8 stays as it is", "[mds]") {
  const FeatureLevel level = GENERATE(kLevelClockSteps, kLevelOwnedSnapshots);
  Snapshot fs(level);
  const auto fromLevel9 = [&](int error) { return level == kLevelOwnedSnapshots ? error : 0; };
  SECTION("chattr") {
    CHECK(fs.error(SetAttrOp{.inode = fs.data, .mask = kSetFlags}) == fromLevel9(EROFS));
  }
  SECTION("a write mark") {
    CHECK(fs.error(OpenWriteOp{fs.data}, fs.writer) == fromLevel9(EROFS));
  }
  SECTION("unsealing below a sealed directory") {
    CHECK(fs.unmark(fs.inner, kSealed) == fromLevel9(EROFS));
    CHECK(fs.unmark(fs.data, kSealed) == fromLevel9(EROFS));
  }
  SECTION("showing the snapshots") {
    CHECK(fs.unmark(fs.home, kHasSnapshots) == fromLevel9(ENOTEMPTY));
  }
  SECTION("renaming the snapshots") {
    CHECK(fs.error(RenameOp{fs.home, kSnapshotsName, fs.home, "moved"}) == fromLevel9(EPERM));
    CHECK(fs.error(RenameOp{kRootInode, "home", kRootInode, "moved"}) == 0);
  }
  SECTION("atime") {
    const auto before = fs.attributes(fs.data);
    REQUIRE(fs.error(AccessedOp{{{fs.data, fs.now, before.settings}}}) == 0);
    CHECK((fs.attributes(fs.data) == before) == (level == kLevelOwnedSnapshots));
  }
  SECTION("a sealed file leaves an unsealed directory") {
    REQUIRE(fs.unmark(fs.top, kSealed) == 0);
    CHECK(fs.error(UnlinkOp{fs.top, "data"}) == EROFS - fromLevel9(EROFS));
    CHECK(fs.error(RmdirOp{fs.top, "inner"}) == EROFS);
  }
}

TEST_CASE("a user removes only that user's own seal", "[mds]") {
  const FeatureLevel level = GENERATE(kLevelClockSteps, kLevelOwnedSnapshots);
  Snapshot roots(level), own(level, kTreeOwner);
  CHECK(roots.unmark(roots.top, kSealed, kTreeOwner) == EPERM);
  CHECK(own.unmark(own.top, kSealed, kTreeStranger) == EPERM);
  CHECK(own.unmark(own.top, kSealed, kTreeOwner) == 0);
  CHECK(own.mark(own.top, kUncharged, kTreeOwner) == EPERM);
}

TEST_CASE("the root directory can be unsealed", "[mds]") {
  TreeFixture fs;
  REQUIRE(fs.mark(kRootInode, kSealed) == 0);
  CHECK(fs.unmark(kRootInode, kSealed) == 0);
}

TEST_CASE("raising the level starts a scan that uncharges only root's snapshots", "[mds]") {
  const bool isRoots = GENERATE(true, false);
  Snapshot fs(kLevelClockSteps, isRoots ? kTreeAdministrator : kTreeOwner);
  const InodeId live = fs.makeFor(kTreeOwner, fs.home, "live", S_IFREG | 0644);
  const auto position = [&] { return std::string(fs.view()->get(kUnchargeKey).value_or("")); };
  CHECK(position().empty());
  REQUIRE(fs.error(RaiseLevelOp{kLevelOwnedSnapshots, kLevelOwnedSnapshots}) == 0);
  CHECK(position() == kInodesPrefix);
  CHECK(fs.charged() == 4);

  const UnchargeOp first{{fs.top, live, InodeId{123456}}, inodeKey(fs.inner)};
  for (int repeats = 0; repeats < 2; ++repeats) REQUIRE(fs.error(first) == 0);
  CHECK(position() == first.next);
  CHECK(fs.charged() == (isRoots ? 3 : 4));
  REQUIRE(fs.error(UnchargeOp{{fs.inner, fs.data}, ""}) == 0);
  REQUIRE(fs.error(RaiseLevelOp{kLevelOwnedSnapshots, kLevelOwnedSnapshots}) == 0);
  CHECK(position().empty());
  CHECK(fs.charged() == (isRoots ? 1 : 4));

  // A user gets no free space in a snapshot that is being deleted.
  REQUIRE(fs.unmark(fs.top, kSealed) == 0);
  fs.makeFor(kTreeOwner, fs.top, "new", S_IFREG | 0644);
  CHECK(fs.charged() == (isRoots ? 2 : 5));
  CHECK(problemsOf(*fs.view()).empty());
}

TEST_CASE("the scan frees no quota for a directory of another MDT", "[mds]") {
  Snapshot fs(kLevelOwnedSnapshots);
  auto part = *findInode(*fs.view(), fs.inner);
  part.attributes.inode = {(uint64_t{1} << 48) | 5};
  {
    const auto txn = fs.store.begin();
    txn->put(inodeKey(part.attributes.inode), encodeInode(part));
    txn->commit();
  }
  REQUIRE(fs.error(UnchargeOp{{part.attributes.inode}, ""}) == 0);
  CHECK(fs.charged() == 3);
}

TEST_CASE("a file that a user creates in a batch counts for the quota", "[mds]") {
  Snapshot fs(kLevelOwnedSnapshots);
  REQUIRE(fs.mark(fs.home, kUncharged) == 0);
  const InodeId made = nextInode(*fs.view());
  REQUIRE(fs.error(HoldDirectoryOp{fs.home, made, {placedLayout()}}, fs.writer) == 0);
  const BatchedChange create{
      .directory = fs.home, .inode = made, .name = "new", .uid = kTreeOwner.identity.uid};
  REQUIRE(fs.error(BatchOp{{create}, {}}, fs.writer) == 0);
  CHECK(fs.charged() == 4);
}

TEST_CASE("from level 9 on, only an uncharged clone gets an administrator's seal", "[mds]") {
  const FeatureLevel level = GENERATE(kLevelClockSteps, kLevelOwnedSnapshots);
  const bool isUncharged = GENERATE(true, false);
  Snapshot fs(level);
  if (isUncharged) REQUIRE(fs.mark(fs.home, kUncharged) == 0);
  const InodeId clone = fs.file(fs.home, "clone");
  REQUIRE(fs.error(OpenWriteOp{clone}, fs.writer) == 0);
  const CloneOp op{fs.data, clone, fs.attributes(clone).settings, {}, true};
  REQUIRE(fs.error(op, fs.writer) == 0);
  CHECK(isSealedByAdministrator(fs.attributes(clone)) ==
        (isUncharged || level < kLevelOwnedSnapshots));
}

}  // namespace trainfs::mds::seal_test
