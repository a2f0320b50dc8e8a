// No kernel checks the entries of a step through a tree, so the plans must.
#include <linux/fs.h>

#include <catch2/generators/catch_generators.hpp>

#include "mds/state/accounting/quota.h"
#include "mds/state/namespace/clones.h"
#include "unit/mds/trees/tree_fixture.h"

namespace trainfs::mds::tree_rights_test {

using Paths = std::vector<std::string>;

struct OwnTrees : TreeFixture {
  InodeId home = make(kRootInode, "home", S_IFDIR | 0777);
  InodeId source = makeFor(kTreeOwner, home, "source", S_IFDIR | 0755);
  InodeId target = makeFor(kTreeOwner, home, "target", S_IFDIR | 0700);
  TreeStep copying{TreeWork::kCopy, 0, source, target};
  TreeStep removal{.work = TreeWork::kRemove, .target = source};
};

TEST_CASE("a user copies only what that user can read, and gains no privileges", "[mds]") {
  OwnTrees fs;
  fs.make(fs.source, "secret", S_IFREG | 0600);
  fs.file(fs.make(fs.source, "closed", S_IFDIR | 0711), "file");
  fs.make(fs.source, "device", S_IFCHR | 0666);
  const InodeId program = fs.make(fs.source, "program", S_IFREG | 06755);
  for (const char* name : {"trusted.a", "user.a"})
    REQUIRE(fs.error(SetXattrOp{program, name, "value"}) == 0);
  CHECK(fs.walk(fs.copying, kTreeOwner) == Paths{"closed", "device", "secret"});
  REQUIRE(fs.entriesOf(fs.target).size() == 1);
  const auto clone = fs.attributes(fs.at(fs.target, "program"));
  CHECK(clone.uid == kTreeOwner.identity.uid);
  CHECK(clone.mode == (S_IFREG | 0755));
  CHECK(xattrsOf(*fs.view(), clone.inode).size() == 1);
  // The comparison must not tell whether unreadable contents are equal.
  CHECK(fs.walk({TreeWork::kCompare, 0, fs.source, fs.source}, kTreeOwner) ==
        Paths{"closed", "secret"});
}

TEST_CASE("a step needs rights for its top directories", "[mds]") {
  OwnTrees fs;
  const auto errorOf = [&](const TreeStep& step, const TreeUser& user) {
    return fs.take(step, user).errnoOrZero();
  };
  CHECK(errorOf(fs.copying, kTreeStranger) == EPERM);
  CHECK(errorOf({TreeWork::kCopy, 0, fs.target, fs.source}, kTreeStranger) == EACCES);
  CHECK(errorOf({TreeWork::kCompare, 0, fs.source, fs.target}, kTreeStranger) == EACCES);
  CHECK(errorOf({TreeWork::kCopy, 0, fs.source, fs.target, fs.home}, kTreeOwner) == EPERM);
  CHECK(errorOf({.work = TreeWork::kSeal, .target = fs.source}, kTreeStranger) == EPERM);
  CHECK(errorOf({TreeWork::kSealTop, 0, fs.source, fs.target}, kTreeStranger) == EPERM);
  CHECK(errorOf({.work = TreeWork::kRemove, .target = fs.target}, kTreeStranger) == EACCES);
  CHECK(errorOf({.work = TreeWork::kRemove, .target = fs.source, .cursor = "x"}, kTreeOwner) ==
        EINVAL);
  REQUIRE(fs.mark(fs.target, kUncharged) == 0);
  CHECK(errorOf(fs.copying, kTreeTenant) == EPERM);
  CHECK(errorOf({.work = TreeWork::kRemove, .target = fs.target}, kTreeTenant) == EACCES);
}

TEST_CASE("another user's cursor does not lead into a closed directory", "[mds]") {
  OwnTrees fs;
  const InodeId closed = fs.make(fs.source, "closed", S_IFDIR | 0700);
  for (const char* name : {"a", "b", "c"})
    REQUIRE(fs.error(LinkOp{fs.file(closed, name), kRootInode, name}) == 0);
  const auto page = fs.take(fs.copying);
  REQUIRE((page.ok() && page->skipped.starts_with("closed/")));
  for (const auto work : {TreeWork::kCompare, TreeWork::kCopy, TreeWork::kRemove}) {
    const TreeStep step{.work = work,
                        .source = fs.source,
                        .target = work == TreeWork::kRemove ? fs.source : fs.target,
                        .cursor = page->cursor};
    CHECK(fs.walk(step, kTreeOwner) == Paths{"closed"});
  }
  CHECK(fs.entriesOf(closed).size() == 3);
}

TEST_CASE("a copy links only the user's own clones, within one project", "[mds]") {
  OwnTrees fs;
  const InodeId linked = fs.file(fs.source, "linked");
  REQUIRE(fs.error(LinkOp{linked, kRootInode, "outside"}) == 0);
  fs.copying.links = fs.makeFor(kTreeOwner, fs.home, "links", S_IFDIR | 0700);
  Paths skipped{"linked"};
  SECTION("nothing is in the way") {
    skipped.clear();
  }
  SECTION("another user's file has the name") {
    fs.file(fs.copying.links, scratchNameOf(linked.value, fs.attributes(linked).ctime));
  }
  SECTION("the target is in a project") {
    REQUIRE(fs.error(SetAttrOp{.inode = fs.target,
                               .mask = kSetFlags | kSetProject,
                               .flags = FS_PROJINHERIT_FL,
                               .project = 7}) == 0);
  }
  CHECK(fs.walk(fs.copying, kTreeOwner) == skipped);
  CHECK(fs.entriesOf(fs.target).size() == 1 - skipped.size());
}

TEST_CASE("a user's copy counts for quotas, and root's in an uncharged directory does not",
          "[mds]") {
  OwnTrees fs;
  const uint32_t uid = kTreeOwner.identity.uid;
  for (const char* name : {"a", "b"}) fs.makeFor(kTreeOwner, fs.source, name, S_IFREG | 0644);
  REQUIRE(fs.error(SetQuotaOp{.id = uid, .inodesHard = 5}) == 0);
  CHECK(fs.take(fs.copying, kTreeOwner).errnoOrZero() == EDQUOT);
  fs.copying.target = fs.directory(fs.home, "uncharged");
  REQUIRE(fs.mark(fs.copying.target, kUncharged) == 0);
  CHECK(fs.walk(fs.copying).empty());
  CHECK(fs.attributes(fs.at(fs.copying.target, "a")).uid == uid);
  CHECK(quotaOf(*fs.view(), QuotaKind::kUser, uid).inodes.used == 5);
  CHECK(problemsOf(*fs.view()).empty());
}

TEST_CASE("a removal leaves what the user may not remove", "[mds]") {
  OwnTrees fs;
  fs.file(fs.directory(fs.source, "foreign"), "file");
  const InodeId sticky = fs.make(fs.source, "sticky", S_IFDIR | 01777);
  fs.makeFor(kTreeStranger, sticky, "theirs", S_IFREG | 0666);
  const InodeId mine = fs.makeFor(kTreeOwner, sticky, "mine", S_IFREG | 0600);
  const InodeId plain = fs.file(fs.source, "plain"), fixed = fs.file(fs.source, "immutable");
  REQUIRE(fs.error(SetAttrOp{.inode = fixed, .mask = kSetFlags, .flags = FS_IMMUTABLE_FL}) == 0);
  fs.removal.options = GENERATE(uint8_t{0}, uint8_t{kRemovesSeals});
  CHECK(fs.walk(fs.removal, kTreeOwner) ==
        Paths{"foreign", "foreign/file", "immutable", "sticky", "sticky/theirs"});
  CHECK((!fs.exists(mine) && !fs.exists(plain)));
}

TEST_CASE("no walk enters the snapshots of a directory", "[mds]") {
  OwnTrees fs;
  const InodeId inner = fs.directory(fs.source, "inner");
  REQUIRE(fs.mark(inner, kHasSnapshots) == 0);
  const InodeId kept = fs.file(fs.directory(inner, kSnapshotsName), "file");
  const InodeId ordinary = fs.file(fs.directory(fs.source, kSnapshotsName), "file");
  CHECK(fs.walk(fs.copying).empty());
  CHECK(fs.entriesOf(fs.at(fs.target, "inner")).empty());
  CHECK(fs.at(fs.at(fs.target, kSnapshotsName), "file") != kNoInode);
  CHECK(fs.walk({TreeWork::kCompare, 0, fs.source, fs.target}).empty());
  fs.removal.options = kRemovesSeals;
  CHECK(fs.walk(fs.removal) == Paths{"inner"});
  CHECK((fs.exists(kept) && !fs.exists(ordinary)));
}

TEST_CASE("only its maker or an administrator removes a sealed tree", "[mds]") {
  const std::vector users{kTreeOwner, kTreeTenant, kTreeAdministrator};  // by rising rights
  for (size_t maker = 0; maker < users.size(); ++maker) {
    for (size_t remover = 0; remover < users.size(); ++remover) {
      CAPTURE(maker, remover);
      OwnTrees fs;
      const InodeId top = fs.makeFor(kTreeOwner, fs.source, "top", S_IFDIR | 0777);
      const InodeId inner = fs.makeFor(kTreeOwner, top, "file", S_IFREG | 0666);
      REQUIRE(fs.walk({.work = TreeWork::kSeal, .target = fs.source}, users[maker]).empty());
      CHECK(fs.walk(fs.removal, users[remover]) == Paths{"top"});
      fs.removal.options = kRemovesSeals;
      CHECK(fs.take({TreeWork::kRemove, kRemovesSeals, {}, top}, users[remover]).errnoOrZero() ==
            EACCES);
      CHECK(fs.take({TreeWork::kCopy, 0, fs.target, top}, users[remover]).errnoOrZero() == EPERM);
      CHECK(fs.walk(fs.removal, kTreeStranger) == Paths{"top"});
      fs.walk(fs.removal, users[remover]);
      CHECK(fs.exists(inner) == (remover < maker));
    }
  }
}

}  // namespace trainfs::mds::tree_rights_test
