// When a file becomes dirty, how exports make it clean, and where its origin goes.
#include "origin_fixture.h"

namespace trainfs::mds::origins_test {

constexpr uint64_t kSize = OriginFixture::kSizeBytes;

Origin uploaded(const std::string& etag, uint64_t sizeBytes = kSize) {
  return {"corpus", "file", "version of " + etag, etag, sizeBytes};
}

TEST_CASE("each way to change a file makes it dirty, and cancels its export", "[mds]") {
  OriginFixture fs;
  fs.restore(fs.linked);
  REQUIRE(fs.error(BeginExportOp{fs.linked, "corpus", "file", 7}) == 0);
  REQUIRE(fs.error(SetAttrOp{.inode = fs.linked, .mask = kSetMode | kSetMtimeNow}) == 0);
  REQUIRE(fs.error(SetAttrOp{.inode = fs.linked, .mask = kGrowSize, .sizeBytes = 1}) == 0);
  REQUIRE(!fs.isDirty(fs.linked));
  SECTION("open") {
    fs.openAndClose(fs.linked);
  }
  SECTION("create") {
    auto create = fs.creation(fs.folder, "file", S_IFREG | 0644);
    create.exclusive = false;
    create.writing = true;
    REQUIRE(fs.run(create, fs.writer).existed);
  }
  SECTION("truncate") {
    REQUIRE(fs.truncate(fs.linked, 0) == 0);
  }
  SECTION("the start of a truncation") {
    REQUIRE(fs.error(BeginTruncationOp{{.inode = fs.linked, .mask = kSetSize | kCutObjects}}) == 0);
  }
  SECTION("fallocate") {
    REQUIRE(fs.error(SetAttrOp{.inode = fs.linked, .mask = kGrowSize, .sizeBytes = kMiB}) == 0);
  }
  CHECK(fs.isDirty(fs.linked));
  CHECK(fs.recordOf(fs.linked).attempt == 0);
  CHECK(fs.release(fs.linked) == EBUSY);
  fs.requireConsistent();
}

TEST_CASE("a released file with a writer becomes dirty with its restore", "[mds]") {
  OriginFixture fs;
  REQUIRE(fs.error(OpenWriteOp{fs.linked}, fs.writer) == 0);
  CHECK(!fs.isDirty(fs.linked));
  fs.restore(fs.linked);
  CHECK(fs.isDirty(fs.linked));
}

TEST_CASE("a clone is clean only while its writer cannot change it", "[mds]") {
  OriginFixture fs;
  const InodeId early = fs.clone(fs.linked, "early");
  CHECK(fs.layoutOf(early).released);
  CHECK(!fs.isDirty(early));
  fs.restore(fs.linked);
  CHECK(fs.isDirty(fs.clone(fs.linked, "open")));
  const InodeId sealed = fs.clone(fs.linked, "sealed", true);
  CHECK(!fs.isDirty(sealed));
  fs.requireConsistent();
  REQUIRE(fs.unmark(sealed, kSealed) == 0);
  CHECK(fs.isDirty(sealed));
}

TEST_CASE("a first export stores a dirty origin, and its commit a clean one", "[mds]") {
  OriginFixture fs;
  const InodeId own = fs.file(fs.folder, "own");
  REQUIRE(fs.error(OpenWriteOp{own}, fs.writer) == 0);
  fs.write(own, kSize, fs.writer);
  CHECK(fs.error(BeginExportOp{own, "corpus", "file", 7}) == EBUSY);
  REQUIRE(fs.error(ReleaseOp{own}, fs.writer) == 0);
  CHECK(fs.error(BeginExportOp{own, "corpus", "", 7}) == EINVAL);
  CHECK(fs.error(BeginExportOp{fs.folder, "corpus", "file", 7}) == EINVAL);
  REQUIRE(fs.error(BeginExportOp{own, "corpus", "file", 7}) == 0);
  CHECK(fs.recordOf(own) ==
        OriginRecord{.origin = {"corpus", "file"}, .dirty = true, .exportId = 7, .attempt = 7});
  CHECK(fs.error(CommitExportOp{own, 8, 7, uploaded("a")}) == ESTALE);
  CHECK(fs.error(CommitExportOp{own, 7, 7, uploaded("")}) == EINVAL);
  for (int repeats = 0; repeats < 2; ++repeats) {
    REQUIRE(fs.error(CommitExportOp{own, 7, 7, uploaded("a")}) == 0);
    CHECK(fs.recordOf(own) == OriginRecord{.origin = uploaded("a"), .exported = true});
  }
  fs.openAndClose(own);
  REQUIRE(fs.error(CommitExportOp{own, 7, 7, uploaded("a")}) == 0);
  CHECK(fs.isDirty(own));
}

TEST_CASE("an export that was overtaken stores its origin, and leaves the file dirty", "[mds]") {
  OriginFixture fs;
  fs.restore(fs.linked);
  REQUIRE(fs.error(BeginExportOp{fs.linked, "corpus", "file", 7}) == 0);
  fs.openAndClose(fs.linked);
  CHECK(fs.error(CommitExportOp{fs.linked, 7, 0, uploaded("a")}) == 0);
  CHECK(fs.isDirty(fs.linked));
  REQUIRE(fs.error(BeginExportOp{fs.linked, "corpus", "file", 8}) == 0);
  REQUIRE(fs.error(CommitExportOp{fs.linked, 7, 7, uploaded("a")}) == 0);
  CHECK(fs.isDirty(fs.linked));
  CHECK(fs.originOf(fs.linked) == uploaded("a"));
  REQUIRE(fs.error(CommitExportOp{fs.linked, 7, 8, uploaded("b")}) == 0);
  CHECK(!fs.isDirty(fs.linked));
  CHECK(fs.error(CommitExportOp{fs.linked, 7, 7, uploaded("a")}) == ESTALE);
}

TEST_CASE("a released file keeps its origin until its export to another key ends", "[mds]") {
  OriginFixture fs;
  const Origin old = fs.originOf(fs.linked);
  REQUIRE(fs.error(BeginExportOp{fs.linked, "corpus", "renamed", 7}) == 0);
  CHECK(fs.recordOf(fs.linked) == OriginRecord{.origin = old, .exportId = 7, .attempt = 7});
  CHECK(fs.error(CommitExportOp{fs.linked, 7, 7, uploaded("a", 1)}) == EINVAL);
  fs.restore(fs.linked);
  REQUIRE(fs.error(CommitExportOp{fs.linked, 7, 7, {"corpus", "renamed", "", "a", kSize}}) == 0);
  CHECK(fs.release(fs.linked) == ENOTSUP);
  fs.requireConsistent();
}

TEST_CASE("a file that replaces another by a rename takes its origin, as dirty", "[mds]") {
  OriginFixture fs;
  const Origin old = fs.originOf(fs.linked);
  const InodeId written = fs.file(fs.folder, "file.tmp");
  REQUIRE(fs.error(RenameOp{fs.folder, "file.tmp", fs.folder, "file"}) == 0);
  CHECK(fs.recordOf(written) == OriginRecord{.origin = old, .dirty = true});
  CHECK(!fs.view()->get(originKey(fs.linked)));

  const InodeId other = fs.released(fs.folder, "other");
  const auto own = fs.recordOf(other);
  REQUIRE(fs.error(RenameOp{fs.folder, "other", fs.folder, "file"}) == 0);
  CHECK(fs.recordOf(other) == own);
  const InodeId fifo = fs.make(fs.folder, "fifo", S_IFIFO | 0644);
  REQUIRE(fs.error(RenameOp{fs.folder, "fifo", fs.folder, "file"}) == 0);
  CHECK(!fs.view()->get(originKey(fifo)));
  fs.requireConsistent();
}

TEST_CASE("origins and links survive their records, and corrupt ones are refused", "[mds]") {
  const OriginRecord record{uploaded("a"), true, true, -1, 2, 3};
  const std::string bytes = encodeOrigin(record);
  CHECK(decodeOrigin(bytes) == record);
  for (size_t length = 0; length < bytes.size(); ++length)
    CHECK(!decodeOrigin(bytes.substr(0, length)));
  CHECK(!decodeOrigin(bytes + "x"));
  CHECK(!decodeOrigin("\2" + bytes.substr(1)));
  const std::string link = encodeBucketLink({"corpus", {1}, "s3://bucket/", true, 2, 3, 4});
  CHECK(encodeBucketLink(decodeBucketLink(link).value()) == link);
  CHECK(!decodeBucketLink(link + "x"));
}

}  // namespace trainfs::mds::origins_test
