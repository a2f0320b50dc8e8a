// Restores and releases, and what other commands do with a released file.
#include <catch2/generators/catch_generators.hpp>

#include "mds/state/namespace/clones.h"
#include "origin_fixture.h"

namespace trainfs::mds::released_files_test {

constexpr uint64_t kSize = OriginFixture::kSizeBytes;

TEST_CASE("a restore and a release change no attributes or quota usage", "[mds]") {
  OriginFixture fs;
  const bool isOnMdt = GENERATE(false, true);
  SECTION("of a plain file") {}
  SECTION("of a sealed file") {
    REQUIRE(fs.mark(fs.linked, kSealed) == 0);
  }
  SECTION("of an immutable file") {
    REQUIRE(fs.error(SetAttrOp{.inode = fs.linked, .mask = kSetFlags, .flags = FS_IMMUTABLE_FL}) ==
            0);
  }
  SECTION("of an orphan") {
    REQUIRE(fs.error(UnlinkOp{fs.folder, "file", {{fs.linked, fs.writer}}}) == 0);
  }
  auto before = fs.attributes(fs.linked);
  const auto usage = [&] {
    const auto quota = quotaOf(*fs.view(), QuotaKind::kUser, 0);
    return std::pair(quota.bytes.used, quota.inodes.used);
  };
  const auto used = usage();
  const uint32_t generation = fs.layoutOf(fs.linked).generation;

  const InodeId fill = fs.filled(fs.linked, isOnMdt ? layoutOnMdt() : placedLayout());
  CHECK(usage() == used);
  fs.requireConsistent();
  REQUIRE(fs.commitFill(fs.linked, fill) == 0);
  before.setAt = fs.now;
  CHECK(fs.commitFill(fs.linked, fill) == 0);
  REQUIRE(fs.error(EndSessionOp{fs.agent}) == 0);
  fs.agent = fs.session();
  CHECK(!fs.exists(fill));
  CHECK(!fs.isGarbage(fill, generation + 1));
  CHECK(fs.layoutOf(fs.linked).generation == generation + 1);
  CHECK(fs.layoutOf(fs.linked).source == (isOnMdt ? kNoInode : fill));
  CHECK(read(*fs.view(), fs.linked)->size() == (isOnMdt ? kSize : 0));
  CHECK(fs.attributes(fs.linked) == before);
  CHECK(!fs.isDirty(fs.linked));
  fs.requireConsistent();

  REQUIRE(fs.release(fs.linked) == 0);
  CHECK(fs.release(fs.linked) == 0);
  CHECK(fs.layoutOf(fs.linked).released);
  CHECK(fs.layoutOf(fs.linked).generation == generation + 2);
  CHECK(fs.isGarbage(fill, generation + 1) == !isOnMdt);
  CHECK(read(*fs.view(), fs.linked).errnoOrZero() == ENODATA);
  CHECK(fs.attributes(fs.linked) == before);
  CHECK(usage() == used);
  fs.requireConsistent();
}

TEST_CASE("a fill that does not fit its file any more is refused", "[mds]") {
  OriginFixture fs;
  const Origin origin = fs.originOf(fs.linked);
  const InodeId fill = fs.filled(fs.linked);
  int expected = ESTALE;
  SECTION("another fill has won") {
    fs.restore(fs.linked);
  }
  SECTION("and the file was released again") {
    fs.restore(fs.linked);
    REQUIRE(fs.release(fs.linked) == 0);
  }
  SECTION("the file was emptied") {
    REQUIRE(fs.truncate(fs.linked, 0) == 0);
  }
  SECTION("the file was removed") {
    REQUIRE(fs.error(UnlinkOp{fs.folder, "file"}) == 0);
  }
  SECTION("the fill is too long") {
    fs.write(fill, kSize + 1, fs.agent);
    expected = EINVAL;
  }
  SECTION("the fill is another session's") {
    fs.agent = fs.session();
    expected = EINVAL;
  }
  const auto before = fs.content();
  CHECK(fs.error(CommitFillOp{fs.linked, fill, origin}, fs.agent) == expected);
  CHECK(fs.content() == before);
}

TEST_CASE("restores and releases use no generation twice", "[mds]") {
  OriginFixture fs;
  fs.restore(fs.linked);
  const uint32_t restored = fs.layoutOf(fs.linked).generation;
  REQUIRE(fs.error(BeginMoveOp{fs.linked, 7, placedLayout(), restored}, fs.writer) == 0);
  CHECK(fs.release(fs.linked) == EBUSY);
  REQUIRE(fs.error(InterruptMoveOp{fs.linked, fs.writer, 7}) == 0);
  REQUIRE(fs.release(fs.linked) == 0);
  CHECK(fs.layoutOf(fs.linked).generation == restored + 2);
  REQUIRE(fs.error(EndMoveOp{fs.linked, 7}, fs.writer) == 0);

  const InodeId early = fs.filled(fs.linked);
  fs.change([](Txn& txn) { txn.put(kLeastGenerationKey, encodeNumber(1000)); });
  CHECK(fs.commitFill(fs.linked, early) == ESTALE);
  fs.restore(fs.linked);
  CHECK(fs.layoutOf(fs.linked).generation == 1001);
  fs.requireConsistent();
}

TEST_CASE("a release keeps the objects that a clone or a checkpoint needs", "[mds]") {
  OriginFixture fs;
  REQUIRE(fs.error(KeepReplacedOp{fs.now.seconds + 1000}) == 0);
  const InodeId fill = fs.restore(fs.linked);
  const uint32_t generation = fs.layoutOf(fs.linked).generation;
  const InodeId clone = fs.clone(fs.linked, "clone", true);
  REQUIRE(fs.error(ReleaseOp{clone}, fs.writer) == 0);
  REQUIRE(fs.release(clone) == 0);
  CHECK(!fs.isGarbage(fill, generation));

  const bool isExported = GENERATE(false, true);
  if (isExported) {
    REQUIRE(fs.error(BeginExportOp{fs.linked, "corpus", "file", 7}) == 0);
    REQUIRE(fs.error(CommitExportOp{fs.linked, 7, 7, {"corpus", "file", "v2", "new", kSize}}) == 0);
  }
  REQUIRE(fs.release(fs.linked) == 0);
  CHECK(fs.isGarbage(fill, generation) == !isExported);
  CHECK(fs.view()->get(replacedKey(fill, generation)).has_value() == isExported);
  fs.requireConsistent();
}

TEST_CASE("a release needs the origin, and for a snapshot its version ID", "[mds]") {
  OriginFixture fs;
  const InodeId plain = fs.released(fs.folder, "unversioned", "");
  fs.restore(plain);
  CHECK(fs.error(ReleaseDataOp{plain, fs.originOf(fs.linked)}) == ESTALE);
  CHECK(fs.error(ReleaseDataOp{fs.file(fs.folder, "own"), fs.originOf(plain)}) == ESTALE);
  REQUIRE(fs.mark(plain, kSealed) == 0);
  CHECK(fs.release(plain) == ENOTSUP);
}

TEST_CASE("what needs the data of a released file fails, and changes nothing", "[mds]") {
  OriginFixture fs;
  fs.restore(fs.linked, layoutOnMdt());
  REQUIRE(fs.release(fs.linked) == 0);
  REQUIRE(fs.error(OpenWriteOp{fs.linked}, fs.writer) == 0);
  const auto before = fs.content();
  const SetAttrOp cut{.inode = fs.linked, .mask = kSetSize | kCutObjects, .sizeBytes = 1};
  const std::vector<Operation> changes{
      WriteOp{fs.linked, 0, "x"},
      InstantiateOp{fs.linked, 1, {{0}}},
      ReportOp{.inode = fs.linked, .sizeBytes = kSize + 1},
      SetAttrOp{.inode = fs.linked, .mask = kSetSize, .sizeBytes = kSize - 1},
      SetAttrOp{.inode = fs.linked, .mask = kGrowSize, .sizeBytes = kSize + 1},
      BeginTruncationOp{cut},
      BeginMoveOp{fs.linked, 7, layoutOnMdt(), fs.layoutOf(fs.linked).generation}};
  for (const auto& op : changes) {
    INFO("operation " << op.index());
    CHECK(fs.error(op, fs.writer) == ENODATA);
  }
  CHECK(fs.error(SetLayoutOp{fs.linked, placedLayout()}, fs.writer) == EEXIST);
  CHECK(fs.error(SetLayoutOp{fs.folder, fs.layoutOf(fs.linked)}, fs.writer) == EINVAL);
  CHECK(fs.content() == before);
  CHECK(!readdir(*fs.view(), fs.folder, 0, 10, Listed::kNodesWithData)->entries.at(0).data);
}

TEST_CASE("a released file keeps its size and stays clean when its writer dies", "[mds]") {
  OriginFixture fs;
  const auto before = fs.attributes(fs.linked);
  REQUIRE(fs.error(OpenWriteOp{fs.linked}, kMdsItself) == 0);
  SECTION("the recovery of the size ends first") {
    REQUIRE(fs.error(ReportOp{.inode = fs.linked, .settings = before.settings}, kMdsItself) == 0);
    CHECK(fs.attributes(fs.linked) == before);
  }
  SECTION("the restore ends first") {}
  fs.restore(fs.linked);
  CHECK(writersOf(*fs.view(), fs.linked).empty());
  CHECK(!fs.isDirty(fs.linked));
}

TEST_CASE("a truncation to 0 needs no restore", "[mds]") {
  OriginFixture fs;
  const uint32_t generation = fs.layoutOf(fs.linked).generation;
  SetAttrOp empty{.inode = fs.linked, .mask = kSetSize};
  if (GENERATE(false, true)) {
    empty.mask |= kCutObjects;
    REQUIRE(fs.error(BeginTruncationOp{empty}, fs.writer) == 0);
    fs.requireConsistent();
  }
  REQUIRE(fs.error(empty, fs.writer) == 0);
  CHECK(!fs.layoutOf(fs.linked).released);
  CHECK(fs.layoutOf(fs.linked).generation == generation + 1);
  CHECK(fs.attributes(fs.linked).usedBytes == 0);
  CHECK(fs.isDirty(fs.linked));
  fs.requireConsistent();
}

TEST_CASE("steps copy and compare released files by their origins", "[mds]") {
  OriginFixture fs;
  const InodeId copy = fs.directory(kRootInode, "copy");
  const auto take = [&](TreeWork work) {
    return *fs.take({.work = work, .source = fs.folder, .target = copy});
  };
  const auto areEqual = [&](InodeId one, InodeId other) {
    return haveSameData(*fs.view(), *findInode(*fs.view(), one), *findInode(*fs.view(), other));
  };
  REQUIRE(fs.error(BeginExportOp{fs.linked, "corpus", "file", 7}) == 0);
  CHECK(take(TreeWork::kCopy).released == kHasReleasedFiles);
  const InodeId clone = fs.at(copy, "file");
  CHECK(fs.layoutOf(clone).released);
  CHECK(fs.recordOf(clone) == OriginRecord{.origin = fs.originOf(fs.linked)});
  CHECK(take(TreeWork::kCopy).totals.changes == 0);

  fs.restore(fs.linked);
  CHECK(take(TreeWork::kCompare).skipped.empty());
  CHECK(take(TreeWork::kCompare).released == kHasReleasedFiles);
  fs.restore(clone);
  CHECK(areEqual(fs.linked, clone));
  CHECK(take(TreeWork::kCompare).released == 0);
  REQUIRE(fs.release(clone) == 0);
  fs.openAndClose(fs.linked);
  CHECK(take(TreeWork::kCompare).skipped == "file");

  const InodeId other = fs.released(fs.folder, "unversioned", "");
  CHECK(!areEqual(other, clone));
  const InodeId sparse = fs.file(kRootInode, "sparse");
  REQUIRE(fs.truncate(sparse, kSize) == 0);
  CHECK(!areEqual(other, sparse));
  CHECK(take(TreeWork::kCopy).released == (kHasReleasedFiles | kHasUnversionedFiles));
  fs.requireConsistent();
}

}  // namespace trainfs::mds::released_files_test
