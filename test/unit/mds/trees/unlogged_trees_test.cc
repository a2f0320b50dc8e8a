// What feature level 10 adds to the changelog, and what it leaves out.
#include <catch2/generators/catch_generators.hpp>
#include <string>
#include <vector>

#include "mds/state/accounting/changelog.h"
#include "mds/state/model/keys.h"
#include "tree_fixture.h"
#include "unit/mds/mdt_tree.h"

namespace trainfs::mds::unlogged_trees_test {

using Types = std::vector<ChangeType>;
using Files = std::vector<InodeId>;

struct Site : TreeFixture {
  explicit Site(FeatureLevel level = kLevelBackups) : TreeFixture(level) {
    REQUIRE(mark(kRootInode, kHasSnapshots) == 0);
    REQUIRE(mark(work, kUncharged) == 0);
    REQUIRE(error(RegisterChangelogOp{"backup"}) == 0);
  }
  // Of the records since the last call.
  Types logged() {
    Types types;
    for (const auto& change : readChangelog(*view(), seen + 1, SIZE_MAX))
      types.push_back(change.type);
    seen = lastChange(*view());
    return types;
  }
  Files writers() { return readWriters(*view(), kNoInode).files; }
  void chmod(InodeId inode) {
    REQUIRE(error(SetAttrOp{.inode = inode, .mask = kSetMode, .mode = 0700}) == 0);
  }
  void move(InodeId from, const std::string& name, InodeId to) {
    REQUIRE(error(RenameOp{.parent = from, .name = name, .newParent = to, .newName = name}) == 0);
  }

  InodeId live = directory(kRootInode, "live");
  InodeId snapshots = directory(kRootInode, kSnapshotsName);
  InodeId work = directory(snapshots, "work");
  uint64_t seen = 0;
};

TEST_CASE("from level 10 on, a work directory writes no records", "[mds][changelog]") {
  const FeatureLevel level = GENERATE(kLevelOwnedSnapshots, kLevelBackups);
  Site fs(level);
  const InodeId below = fs.directory(fs.work, "below"), file = fs.file(below, "f");
  REQUIRE(fs.error(SetLayoutOp{.inode = file, .layout = placedLayout()}) == 0);
  REQUIRE(fs.error(LinkOp{file, below, "g"}) == 0);
  fs.move(below, "f", fs.work);
  REQUIRE(fs.error(OpenWriteOp{file}, fs.writer) == 0);
  CHECK(fs.writers().empty());
  REQUIRE(fs.error(ReleaseOp{file}, fs.writer) == 0);
  REQUIRE(fs.error(UnlinkOp{fs.work, "f", {}}) == 0);
  REQUIRE(fs.error(UnlinkOp{below, "g", {}}) == 0);
  REQUIRE(fs.error(RmdirOp{fs.work, "below", {}}) == 0);
  CHECK(fs.logged().size() == (level == kLevelBackups ? 0U : 9U));
}

TEST_CASE("what leaves a work directory is logged, then and later", "[mds][changelog]") {
  Site fs;
  const InodeId below = fs.directory(fs.work, "below"), deep = fs.file(below, "deep");
  const InodeId linked = fs.file(fs.work, "linked");
  REQUIRE(fs.logged().empty());

  REQUIRE(fs.error(LinkOp{linked, fs.live, "link"}) == 0);
  fs.chmod(linked);
  CHECK(fs.logged() == Types{ChangeType::kHardlink, ChangeType::kSetattr});

  fs.move(fs.work, "below", fs.live);
  fs.chmod(deep);
  fs.file(below, "new");
  CHECK(fs.logged() == Types{ChangeType::kRename, ChangeType::kSetattr, ChangeType::kCreate});
  REQUIRE(fs.error(OpenWriteOp{deep}, fs.writer) == 0);
  CHECK(fs.writers() == Files{deep});
}

TEST_CASE("an inode without the mark is logged in a work directory too", "[mds][changelog]") {
  Site fs;
  const InodeId file = fs.file(fs.live, "f");
  fs.move(fs.live, "f", fs.work);
  fs.chmod(file);
  REQUIRE(fs.error(UnlinkOp{fs.work, "f", {}}) == 0);
  CHECK(fs.logged() ==
        Types{ChangeType::kCreate, ChangeType::kRename, ChangeType::kSetattr, ChangeType::kUnlink});
}

TEST_CASE("from level 10 on, no write mark goes without a record", "[mds][changelog]") {
  const FeatureLevel level = GENERATE(kLevelOwnedSnapshots, kLevelBackups);
  const Types close = level == kLevelBackups ? Types{ChangeType::kClose} : Types{};
  Site fs(level);
  const InodeId sealed = fs.file(fs.live, "sealed"), left = fs.file(fs.live, "left");
  for (const InodeId file : {sealed, left}) REQUIRE(fs.error(OpenWriteOp{file}, fs.writer) == 0);
  REQUIRE(fs.mark(sealed, kSealed) == 0);
  fs.logged();
  REQUIRE(fs.error(ReportOp{.inode = sealed, .stillWriting = false}, fs.writer) == 0);
  CHECK(fs.logged() == close);
  REQUIRE(fs.error(EndSessionOp{fs.writer}) == 0);
  CHECK(fs.logged() == close);
  CHECK(fs.writers().empty());
}

TEST_CASE("the pages of writers have each file once", "[mds][changelog]") {
  Site fs;
  const SessionId other = fs.session();
  Files files;
  for (size_t i = 0; i <= kWritersPerPage; ++i) {
    files.push_back(fs.file(fs.live, std::to_string(i)));
    REQUIRE(fs.error(OpenWriteOp{files.back()}, fs.writer) == 0);
  }
  REQUIRE(fs.error(OpenWriteOp{files.front()}, other) == 0);
  const auto first = readWriters(*fs.view(), kNoInode);
  CHECK(first.files == Files(files.begin(), files.end() - 1));
  const auto second = readWriters(*fs.view(), first.next);
  CHECK(second.files == Files{files.back()});
  CHECK(second.next == kNoInode);
}

TEST_CASE("from level 10 on, a repair changes the history", "[mds][changelog]") {
  const FeatureLevel level = GENERATE(kLevelOwnedSnapshots, kLevelBackups);
  Site fs(level);
  const auto before = changelogHistory(*fs.view());
  const InodeId file = fs.file(fs.live, "f");
  CHECK(changelogHistory(*fs.view()) == before);
  REQUIRE(fs.error(MendOp{.key = inodeKey(file)}) == 0);
  CHECK((changelogHistory(*fs.view()) != before) == (level == kLevelBackups));
}

TEST_CASE("from level 10 on, a cross-MDT exchange removes no last link", "[mds][changelog]") {
  const FeatureLevel level = GENERATE(kLevelOwnedSnapshots, kLevelBackups);
  MdtTree tree(2);
  REQUIRE(tree.apply(0, RaiseLevelOp{level, level}).error == 0);
  REQUIRE(tree.make("/d", S_IFDIR | 0755, 1) == 0);
  for (const char* path : {"/f", "/d/g"}) REQUIRE(tree.make(path, S_IFREG | 0644, 0) == 0);
  REQUIRE(tree.apply(0, RegisterChangelogOp{"backup"}).error == 0);
  const RenameOp op{.parent = kRootInode,
                    .name = "f",
                    .newParent = tree.at("/d"),
                    .newName = "g",
                    .exchange = true};
  const DecideOp decide{.asked = encodeCommand({.op = op}),
                        .inode = tree.at("/f"),
                        .replaced = tree.at("/d/g"),
                        .lastLink = true};
  REQUIRE(tree.apply(0, decide).error == 0);
  const auto changes = readChangelog(*tree.store(0).snapshot(), 0, SIZE_MAX);
  REQUIRE(changes.size() == 2);
  CHECK(changes[0].lastLink == (level != kLevelBackups));
}

}  // namespace trainfs::mds::unlogged_trees_test
