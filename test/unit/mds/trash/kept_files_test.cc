// What the trash keeps of a file, and when its objects become garbage.
#include <set>
#include <string>
#include <vector>

#include "mds/state/accounting/quota.h"
#include "mds/state/namespace/buckets/origins.h"
#include "mds/state/namespace/recount.h"
#include "mds/state/namespace/trash/kept_scan.h"
#include "mds/state/namespace/trash/trash_repair.h"
#include "unit/mds/trash/trash_fixture.h"

namespace trainfs::mds::kept_files_test {

using Inodes = std::set<InodeId>;

TEST_CASE("a removed file counts for no quota, and has its objects until it is purged", "[trash]") {
  TrashFixture fs;
  const InodeId file = fs.written("file");
  const auto id = fs.remove("file");
  CHECK(!fs.exists(file));
  CHECK(countInodes(*fs.view()) == 1);
  CHECK(fs.garbageSources().empty());
  CHECK(fs.bytesOnChains() == TrashFixture::kSizeBytes);
  CHECK(isOnlyInTrash(*fs.view(), {file, 1}));
  CHECK(isGarbageInUse(*fs.view(), garbageKey(file, 1)));
  fs.requireConsistent();

  for (int repeated = 0; repeated < 2; ++repeated) fs.purge(id);
  CHECK(fs.garbageSources() == Inodes{file});
  CHECK(fs.isTrashEmpty());
  CHECK(removalNotesOf(*fs.view(), kRootInode).value().at(0).missed == 1);
  fs.requireConsistent();
}

TEST_CASE("a restored file is a new inode with the old attributes and objects", "[trash]") {
  TrashFixture fs;
  const InodeId file = fs.written("file");
  REQUIRE(fs.error(SetXattrOp{file, "user.label", "value"}) == 0);
  auto expected = fs.attributes(file);
  const InodeId restored = fs.restore(fs.remove("file"), "file");
  REQUIRE(restored > file);
  expected.inode = restored;
  expected.ctime = fs.now;
  CHECK(fs.attributes(restored) == expected);
  CHECK(*getxattr(*fs.view(), restored, "user.label") == "value");
  CHECK(fs.layoutOf(restored).source == file);
  CHECK(!isOnlyInTrash(*fs.view(), {file, 1}));
  CHECK(fs.isTrashEmpty());
  CHECK(fs.garbageSources().empty());
  fs.requireConsistent();
  REQUIRE(fs.error(UnlinkOp{kRootInode, "file"}) == 0);
  CHECK(fs.garbageSources() == Inodes{file});
}

TEST_CASE("data on the MDT comes back from the trash", "[trash]") {
  TrashFixture fs;
  auto create = fs.creation(kRootInode, "file", S_IFREG | 0644);
  create.layout = layoutOnMdt();
  create.writing = true;
  const InodeId file = fs.run(create, fs.writer).inode;
  REQUIRE(fs.error(WriteOp{file, 0, "data"}, fs.writer) == 0);
  REQUIRE(fs.error(ReleaseOp{file}, fs.writer) == 0);
  const InodeId restored = fs.restore(fs.remove("file"), "file");
  CHECK(dataOf(*fs.view(), restored) == "data");
  fs.requireConsistent();
}

TEST_CASE("the names of one file come back as hard links", "[trash]") {
  TrashFixture fs;
  const InodeId file = fs.written("one");
  REQUIRE(fs.error(LinkOp{file, kRootInode, "two"}) == 0);
  const auto one = fs.remove("one");
  SECTION("while it has another name") {
    CHECK(fs.restore(one, "one") == file);
  }
  SECTION("after it has lost the last") {
    const auto two = fs.remove("two");
    const InodeId restored = fs.restore(one, "one");
    CHECK(fs.restore(two, "two") == restored);
  }
  CHECK(fs.attributes(fs.at(kRootInode, "one")).links == 2);
  CHECK(fs.isTrashEmpty());
  fs.requireConsistent();
}

TEST_CASE("destroying one name of a removed file frees it for all names", "[trash]") {
  TrashFixture fs;
  const InodeId file = fs.written("one");
  REQUIRE(fs.error(LinkOp{file, kRootInode, "two"}) == 0);
  const auto one = fs.remove("one"), two = fs.remove("two");
  fs.act(TrashAction::kDestroy, one);
  CHECK(fs.garbageSources() == Inodes{file});
  CHECK(fs.restore(two, "two") == kNoInode);
  fs.requireConsistent();
  fs.purge(two);
  CHECK(fs.isTrashEmpty());
}

TEST_CASE("a file that is too new bypasses the trash, and its directory notes that", "[trash]") {
  TrashFixture fs;
  fs.minAgeSeconds = 60;
  const InodeId file = fs.written("file");
  fs.remove("file");
  CHECK(fs.garbageSources() == Inodes{file});
  CHECK(fs.isTrashEmpty());
  CHECK(removalNotesOf(*fs.view(), kRootInode).value().at(0).missed == 1);
}

TEST_CASE("a restored tree leaves nothing in the trash", "[trash]") {
  TrashFixture fs;
  const InodeId top = fs.directory(kRootInode, "top");
  fs.written("file", top);
  const Time mtime = fs.attributes(top).mtime;
  const auto file = fs.remove("file", top), folder = fs.remove("top");
  CHECK(removalNotesOf(*fs.view(), top).value().at(0).mtime == mtime);
  fs.act(TrashAction::kPurgeIfEmpty, folder);
  fs.requireConsistent();
  const InodeId restored = fs.restore(folder, "top");
  fs.requireConsistent();
  CHECK(fs.restore(file, "file", restored) != kNoInode);
  fs.act(TrashAction::kForgetRestored, folder);
  CHECK(fs.isTrashEmpty());
  fs.requireConsistent();
}

TEST_CASE("shared objects count once, and only while no other file has them", "[trash]") {
  TrashFixture fs;
  const InodeId source = fs.written("source");
  fs.cloned(source, "clone");
  const auto clone = fs.remove("clone");
  CHECK(fs.bytesOnChains() == 0);
  REQUIRE(fs.error(UnshareOp{source}) == 0);
  CHECK(fs.layoutOf(source).isShared());
  const auto first = fs.remove("source");
  CHECK(fs.bytesOnChains() == TrashFixture::kSizeBytes);
  fs.purge(first);
  CHECK(fs.bytesOnChains() == TrashFixture::kSizeBytes);
  CHECK(fs.garbageSources().empty());
  fs.requireConsistent();
  fs.purge(clone);
  CHECK(fs.garbageSources() == Inodes{source});
}

TEST_CASE("a restored file gets the objects that its dead writer had not reported", "[trash]") {
  TrashFixture fs;
  const InodeId file = fs.file(kRootInode, "file");
  REQUIRE(fs.error(OpenWriteOp{file}) == 0);
  const InodeId restored = fs.restore(fs.remove("file"), "file");
  REQUIRE(writersOf(*fs.view(), restored) == std::vector{kMdsItself});
  const uint32_t sharing = fs.layoutOf(restored).sharing;
  REQUIRE(fs.error(ReportOp{.inode = restored, .sizeBytes = 5, .exists = {{0, 0}}}) == 0);
  CHECK(fs.layoutOf(restored).sharing == sharing + 2);
  CHECK(fs.layoutOf(fs.cloned(restored, "clone")).source == file);
  CHECK(fs.layoutOf(fs.restore(fs.remove("file"), "file")).source == file);
  CHECK(fs.garbageSources().empty());
  fs.requireConsistent();
}

TEST_CASE("a move that outlives its file frees only its target", "[trash]") {
  TrashFixture fs;
  const InodeId file = fs.written("file");
  REQUIRE(fs.error(BeginMoveOp{file, 1, placedLayout(), 1}, fs.writer) == 0);
  const auto id = fs.remove("file");
  CHECK(fs.error(SwapLayoutOp{file, 1, {{0, 0}}}, fs.writer) == ECANCELED);
  REQUIRE(fs.error(EndMoveOp{file, 1}, fs.writer) == 0);
  CHECK(keysOf(*fs.view(), kGarbagePrefix) == std::vector{garbageKey(file, 2)});
  fs.requireConsistent();
  CHECK(fs.layoutOf(fs.restore(id, "file")).generation == 1);
  fs.requireConsistent();
}

TEST_CASE("objects that a move leaves to the trash stay until the next checkpoint", "[trash]") {
  TrashFixture fs;
  const InodeId source = fs.written("source");
  fs.cloned(source, "clone");
  const auto clone = fs.remove("clone");
  REQUIRE(fs.error(KeepReplacedOp{1'000'000}) == 0);
  REQUIRE(fs.error(BeginMoveOp{source, 1, placedLayout(), 1}, fs.writer) == 0);
  REQUIRE(fs.error(SwapSharedOp{{source, 1, {{0, 0}}}, 1, {}}, fs.writer) == 0);
  const auto checkpoint = [&] {
    REQUIRE(fs.error(ReleaseReplacedOp{{replacedKey(source, 1)}}) == 0);
  };
  fs.requireConsistent();
  SECTION("the purge comes first") {
    fs.purge(clone);
    CHECK(fs.garbageSources().empty());
    checkpoint();
  }
  SECTION("the checkpoint comes first") {
    checkpoint();
    CHECK(fs.garbageSources().empty());
    fs.purge(clone);
  }
  CHECK(keysOf(*fs.view(), kGarbagePrefix) == std::vector{garbageKey(source, 1)});
  fs.requireConsistent();
}

TEST_CASE("a purge spares a file that a prepared transaction restores", "[trash]") {
  TrashFixture fs;
  const InodeId file = fs.written("file");
  const auto id = fs.remove("file");
  const Parts parts{.revivals = {{.source = file, .inode = nextInode(*fs.view())}}};
  REQUIRE(fs.error(PrepareOp{1, parts}) == 0);
  fs.act(TrashAction::kDestroy, id);
  CHECK(fs.garbageSources().empty());
  REQUIRE(fs.error(SettleOp{.transaction = 1}) == 0);
  fs.purge(id);
  CHECK(fs.garbageSources() == Inodes{file});
}

TEST_CASE("the next refresh does not remove a restored file again", "[trash]") {
  TrashFixture fs;
  const InodeId file = fs.written("file");
  const Origin origin{"corpus", "file", "v1", "etag", TrashFixture::kSizeBytes};
  fs.change([&](Txn& txn) { putOrigin(txn, file, {.origin = origin}); });
  RemoveImportedOp op{{kRootInode, "file"}, origin};
  bool isInBucketOnly = false;
  SECTION("with data") {}
  SECTION("while it is open") {
    op.unlink.holders = {{file, fs.reader}};
  }
  SECTION("if it is released") {
    isInBucketOnly = true;
    REQUIRE(fs.error(ReleaseDataOp{file, origin}) == 0);
  }
  const InodeId restored = fs.restore(fs.keep(op, kRootInode, "file"), "file");
  const auto record = findOrigin(*fs.view(), restored);
  CHECK(record.has_value() == isInBucketOnly);
  CHECK((!record || record->isKept()));
  CHECK(fs.error(op) != 0);
  fs.requireConsistent();
}

TEST_CASE("a scan misses no objects of files that are removed or restored meanwhile", "[trash]") {
  TrashFixture fs;
  Inodes all, seen;
  std::vector<RemovedNameId> removed;
  for (int i = 0; i < 12; ++i) all.insert(fs.written(std::to_string(i)));
  for (int i = 3; i < 9; ++i) removed.push_back(fs.remove(std::to_string(i)));
  const auto visit = [&](const InodeRecord& file, const KeptInode* /*kept*/) {
    seen.insert(decodeLayoutOf(file).objectInode(file.attributes.inode));
    return size_t{1};
  };
  FileCursor files;
  for (int page = 0; !files.isAtEnd(); ++page) {
    REQUIRE(page < 30);
    advanceWithKept(*fs.view(), files, {.recordsMax = 2}, visit);
    if (page < 3) fs.remove(std::to_string(11 - page));
    if (page < 3) fs.restore(removed[5 - page], "restored" + std::to_string(page));
  }
  CHECK(seen == all);
}

TEST_CASE("a forced recovery drops only kept clones whose source can write", "[trash]") {
  TrashFixture fs;
  const InodeId live = fs.written("live"), gone = fs.written("gone");
  fs.cloned(live, "first");
  fs.cloned(gone, "second");
  const auto first = fs.remove("first"), second = fs.remove("second");
  fs.remove("gone");
  fs.change([](Txn& txn) { CHECK(dropKeptClonesOfLiveFiles(txn, kKeptHoldersPrefix).empty()); });
  fs.requireConsistent();
  CHECK(fs.restore(first, "first") == kNoInode);
  CHECK(fs.restore(second, "second") != kNoInode);
  CHECK(fs.garbageSources().empty());
}

TEST_CASE("below feature level 17 no command touches a key of the trash", "[trash]") {
  TrashFixture fs(kLevelTrash - 1);
  const InodeId top = fs.directory(kRootInode, "top");
  CHECK(fs.mark(top, kBypassesTrash) == EINVAL);
  CHECK(fs.error(TrashOp{}) == EOPNOTSUPP);
  REQUIRE(fs.error(RmdirOp{kRootInode, "top"}) == 0);
  CHECK(!fs.view()->hasAny(kTrashPrefix));
  fs.change([](Txn& txn) { txn.put("tx", ""); });
  REQUIRE(fs.error(MendOp{.key = "tx"}) == 0);
  CHECK(problemsOf(*fs.view()) == std::vector<std::string>{"unknown key type 116"});
}

}  // namespace trainfs::mds::kept_files_test
