#include "mds/state/accounting/quota.h"

#include <linux/fs.h>

#include "fixture.h"
#include "lib/cpp/store_problems.h"
#include "mds/state/model/keys.h"
#include "mds/state/model/records.h"

namespace trainfs::mds::quota_test {

constexpr uint32_t kAda = 1000, kTeam = 2000, kProject = 7;

template <typename StoreType>
struct QuotaFixture : Fixture<StoreType> {
  SessionId writer = this->session();

  QuotaFixture() { this->identity = {.uid = kAda, .gid = kTeam}; }

  Quota ofAda() { return quotaOf(*this->view(), QuotaKind::kUser, kAda); }
  void limit(QuotaKind kind, uint32_t id, QuotaOf bytes, QuotaOf inodes) {
    REQUIRE(this->error(SetQuotaOp{.kind = kind,
                                   .id = id,
                                   .bytesSoft = bytes.soft,
                                   .bytesHard = bytes.hard,
                                   .inodesSoft = inodes.soft,
                                   .inodesHard = inodes.hard}) == 0);
  }
  int makeError(std::string name, uint32_t mode = S_IFREG | 0644) {
    return this->error(this->creation(kRootInode, std::move(name), mode));
  }
  void use(InodeId file, uint64_t bytes) {
    REQUIRE(this->error(OpenWriteOp{file}, writer) == 0);
    REQUIRE(this->error(ReportOp{.inode = file, .sizeBytes = bytes, .usedBytes = bytes}, writer) ==
            0);
  }
  uint64_t room(InodeId file, size_t clients = 4) {
    return roomFor(*this->view(), this->attributes(file), clients, this->now);
  }
};

TEMPLATE_TEST_CASE("what comes, grows, changes hands and goes is counted", "[mds]", MemStore,
                   LmdbStore) {
  QuotaFixture<TestType> fs;
  auto file = fs.file(kRootInode, "file");
  fs.directory(kRootInode, "directory");
  fs.use(file, 8192);
  CHECK(fs.ofAda().inodes.used == 2);
  CHECK(countInodes(*fs.view()) == 3);
  CHECK(fs.ofAda().bytes.used == 8192 + kDirectoryBytes);
  fs.identity = {};
  SetAttrOp give{.inode = file, .mask = kSetUid | kSetProject, .uid = 1, .project = kProject};
  REQUIRE(fs.error(give) == 0);
  CHECK(fs.ofAda().inodes.used == 1);
  CHECK(quotaOf(*fs.view(), QuotaKind::kProject, kProject).bytes.used == 8192);
  CHECK(quotaOf(*fs.view(), QuotaKind::kGroup, kTeam).inodes.used == 2);
  REQUIRE(fs.error(UnlinkOp{kRootInode, "file"}) == 0);
  CHECK(quotas(*fs.view(), QuotaKind::kProject, 0, 10).empty());
  CHECK(countInodes(*fs.view()) == 2);
  CHECK(problemsOf(*fs.view()).empty());
}

TEMPLATE_TEST_CASE("hard limits refuse at once, and root never", "[mds]", MemStore, LmdbStore) {
  QuotaFixture<TestType> fs;
  fs.limit(QuotaKind::kUser, kAda, {}, {.hard = 2});
  auto file = fs.file(kRootInode, "1");
  fs.file(kRootInode, "2");
  auto before = fs.content();
  CHECK(fs.makeError("3") == EDQUOT);
  CHECK(fs.makeError("3", S_IFDIR | 0755) == EDQUOT);
  CHECK(fs.content() == before);
  fs.identity = {};
  CHECK(fs.makeError("of root") == 0);
  auto owned = fs.at(kRootInode, "of root");
  CHECK(fs.error(SetAttrOp{.inode = owned, .mask = kSetUid, .uid = kAda}) == 0);
  CHECK(fs.ofAda().inodes.used == 3);

  // A group's limit stands in the way of who gives it a file.
  fs.limit(QuotaKind::kGroup, 5, {.hard = 4096}, {});
  fs.use(file, 8192);
  fs.identity = {.uid = kAda, .gid = kTeam, .groups = {5}};
  CHECK(fs.error(SetAttrOp{.inode = file, .mask = kSetGid, .gid = 5}) == EDQUOT);
  CHECK(problemsOf(*fs.view()).empty());
}

TEMPLATE_TEST_CASE("what is used on other MDTs counts for limits", "[mds]", MemStore, LmdbStore) {
  QuotaFixture<TestType> fs;
  fs.limit(QuotaKind::kUser, kAda, {}, {.hard = 10});
  REQUIRE(fs.makeError("1") == 0);
  REQUIRE(fs.error(CountElsewhereOp{QuotaKind::kUser, {{kAda, 0, 9}}}) == 0);
  CHECK(fs.makeError("2") == EDQUOT);
  CHECK(fs.ofAda().inodes.used == 1);
  REQUIRE(fs.error(CountElsewhereOp{QuotaKind::kUser, {{kAda, 0, 8}}}) == 0);
  CHECK(fs.makeError("2") == 0);
  CHECK(fs.makeError("3") == EDQUOT);
  CHECK(problemsOf(*fs.view()).empty());
}

TEMPLATE_TEST_CASE("a soft limit refuses when its grace is over", "[mds]", MemStore, LmdbStore) {
  QuotaFixture<TestType> fs;
  REQUIRE(fs.error(SetQuotaGraceOp{QuotaKind::kUser, 100, 100}) == 0);
  fs.limit(QuotaKind::kUser, kAda, {}, {.soft = 1, .hard = 10});
  REQUIRE(fs.makeError("1") == 0);
  CHECK(fs.ofAda().inodes.graceEnds == 0);
  REQUIRE(fs.makeError("2") == 0);
  CHECK(fs.ofAda().inodes.graceEnds == fs.now.seconds + 100);
  fs.now.seconds += 98;
  REQUIRE(fs.makeError("3") == 0);
  CHECK(fs.makeError("4") == EDQUOT);
  REQUIRE(fs.error(UnlinkOp{kRootInode, "2"}) == 0);
  CHECK(fs.makeError("4") == EDQUOT);
  REQUIRE(fs.error(UnlinkOp{kRootInode, "3"}) == 0);
  CHECK(fs.ofAda().inodes.graceEnds == 0);
  CHECK(fs.makeError("4") == 0);
}

TEMPLATE_TEST_CASE("writers have a part of what is left, down to nothing", "[mds]", MemStore) {
  QuotaFixture<TestType> fs;
  auto file = fs.file(kRootInode, "file");
  CHECK(fs.room(file) == kUnlimitedRoom);
  fs.limit(QuotaKind::kUser, kAda, {.soft = 80 * kMiB, .hard = 100 * kMiB}, {});
  fs.limit(QuotaKind::kGroup, kTeam, {.hard = 40 * kMiB}, {});
  CHECK(fs.room(file) == 10 * kMiB);
  CHECK(fs.room(file, 0) == 40 * kMiB);
  CHECK(fs.room(file, 1000) == kMiB);
  fs.use(file, 38 * kMiB);
  CHECK(fs.room(file) == kMiB);
  fs.use(file, 40 * kMiB - 4096);
  CHECK(fs.room(file) == 4096);
  fs.use(file, 41 * kMiB);
  CHECK(fs.room(file) == 0);
  fs.limit(QuotaKind::kGroup, kTeam, {}, {});
  fs.use(file, 81 * kMiB);
  CHECK(fs.room(file) == 19 * kMiB / 4);
  fs.now.seconds = fs.ofAda().bytes.graceEnds;
  CHECK(fs.room(file) == 0);
}

TEMPLATE_TEST_CASE("only root says what project a file is of", "[mds]", MemStore) {
  QuotaFixture<TestType> fs;
  auto directory = fs.directory(kRootInode, "directory");
  SetAttrOp project{.inode = directory, .mask = kSetProject, .project = kProject};
  SetAttrOp inherited{.inode = directory, .mask = kSetFlags, .flags = FS_PROJINHERIT_FL};
  CHECK(fs.error(project) == EPERM);
  CHECK(fs.error(inherited) == EPERM);
  fs.identity = {};
  CHECK(fs.error(project) == 0);
  CHECK(fs.error(inherited) == 0);
  fs.identity = {.uid = kAda, .gid = kTeam};
  CHECK(fs.error(SetAttrOp{.inode = directory, .mask = kSetProject}) == EPERM);
  inherited.flags |= FS_NODUMP_FL;
  CHECK(fs.error(inherited) == 0);
}

TEMPLATE_TEST_CASE("a new hard limit leaves the grace of the soft one", "[mds]", MemStore) {
  QuotaFixture<TestType> fs;
  fs.limit(QuotaKind::kUser, kAda, {}, {.soft = 1, .hard = 10});
  fs.file(kRootInode, "1");
  fs.file(kRootInode, "2");
  auto ends = fs.ofAda().inodes.graceEnds;
  CHECK(ends > fs.now.seconds);
  fs.limit(QuotaKind::kUser, kAda, {.hard = kMiB}, {.soft = 1, .hard = 20});
  CHECK(fs.ofAda().inodes.graceEnds == ends);
}

TEMPLATE_TEST_CASE("limits that cannot be are refused", "[mds]", MemStore) {
  QuotaFixture<TestType> fs;
  auto before = fs.content();
  CHECK(fs.error(SetQuotaOp{.id = 5, .bytesSoft = 2, .bytesHard = 1}) == EINVAL);
  CHECK(fs.error(SetQuotaOp{.id = 5, .inodesSoft = 2, .inodesHard = 1}) == EINVAL);
  CHECK(fs.error(SetQuotaOp{.kind = QuotaKind::kProject, .id = 0, .bytesHard = 1}) == EINVAL);
  CHECK(fs.error(SetQuotaGraceOp{QuotaKind::kUser, kQuotaGraceSecondsMax + 1, 0}) == EINVAL);
  CHECK(fs.content() == before);
}

TEMPLATE_TEST_CASE("a directory gives its project on, and takes nothing of another", "[mds]",
                   MemStore, LmdbStore) {
  Fixture<TestType> fs;
  auto top = fs.directory(kRootInode, "top");
  REQUIRE(fs.error(SetAttrOp{.inode = top,
                             .mask = kSetFlags | kSetProject,
                             .flags = FS_PROJINHERIT_FL,
                             .project = kProject}) == 0);
  auto below = fs.directory(top, "below");
  auto inside = fs.file(below, "inside");
  CHECK(fs.attributes(inside).project == kProject);
  CHECK((fs.attributes(below).flags & FS_PROJINHERIT_FL) != 0);
  CHECK((fs.attributes(inside).flags & FS_PROJINHERIT_FL) == 0);
  auto outside = fs.file(kRootInode, "outside");
  CHECK(fs.error(LinkOp{outside, below, "link"}) == EXDEV);
  CHECK(fs.error(RenameOp{
            .parent = kRootInode, .name = "outside", .newParent = top, .newName = "x"}) == EXDEV);
  CHECK(fs.error(RenameOp{
            .parent = below, .name = "inside", .newParent = kRootInode, .newName = "x"}) == 0);
  CHECK(fs.attributes(inside).project == kProject);
  CHECK(problemsOf(*fs.view()).empty());
}

TEMPLATE_TEST_CASE("a store from before quotas is counted when it is opened", "[mds]", MemStore,
                   LmdbStore) {
  const Member self{.id = 1, .address = "mds1:7171"};
  QuotaFixture<TestType> fs;
  fs.use(fs.file(kRootInode, "file"), 4096);
  upgradeFormat(fs.store, self);
  auto counted = fs.content();
  {
    auto txn = fs.store.begin();
    for (auto& [key, value] : counted)
      if (key[0] == 'Q') txn->erase(key);
    txn->erase(kPositionKey);
    txn->put(kFormatVersionKey, encodeNumber(6));
    txn->commit();
  }
  upgradeFormat(fs.store, self);
  CHECK(fs.content() == counted);
  upgradeFormat(fs.store, self);
  CHECK(fs.content() == counted);
}

}  // namespace trainfs::mds::quota_test
