// What the check of a store finds in origins and links, and what the repair makes of it.
#include "origin_fixture.h"

namespace trainfs::mds::origin_check_test {

struct Damaged : OriginFixture {
  void put(const std::string& key, const std::string& value) {
    change([&](Txn& txn) { txn.put(key, value); });
  }
  // Requires one problem, and returns whether its repair has removed it.
  bool repairs(std::string_view text) {
    const auto problems = damageOf(*view());
    REQUIRE(problems.size() == 1);
    INFO(problems[0].text);
    REQUIRE(problems[0].text.starts_with(text));
    REQUIRE(error(problems[0].mend) == 0);
    return problemsOf(*view()).empty();
  }
};

TEST_CASE("a repair erases origins and links that are of no use", "[mds]") {
  Damaged fs;
  const std::string record = encodeOrigin(fs.recordOf(fs.linked));
  for (const InodeId inode : {InodeId{999}, fs.folder}) {
    fs.put(originKey(inode), record);
    CHECK(fs.repairs("origin belongs to a missing or non-regular file"));
  }
  fs.restore(fs.linked);
  fs.put(originKey(fs.linked), "corrupt");
  CHECK(fs.repairs("corrupt origin"));
  const std::string link = encodeBucketLink({"corpus", fs.folder});
  fs.put(bucketLinkKey("corpus"), link);
  fs.requireConsistent();
  for (const std::string& value : {link, std::string("corrupt")}) {
    fs.put(bucketLinkKey("other"), value);
    CHECK(fs.repairs("corrupt link to a bucket"));
  }
}

TEST_CASE("a repair corrects whether a file is dirty", "[mds]") {
  Damaged fs;
  auto record = fs.recordOf(fs.linked);
  fs.put(originKey(fs.linked), encodeOrigin({.origin = record.origin, .dirty = true}));
  CHECK(fs.repairs("released file is marked as dirty"));
  fs.put(dataKey(fs.linked), "stale");
  CHECK(fs.repairs("data on the MDT has no matching file"));
  fs.restore(fs.linked);
  SECTION("with a writer") {
    REQUIRE(fs.error(OpenWriteOp{fs.linked}, fs.writer) == 0);
  }
  SECTION("with another size") {
    ++record.origin.sizeBytes;
  }
  fs.put(originKey(fs.linked), encodeOrigin(record));
  CHECK(fs.repairs("file may differ from its origin"));
  CHECK(fs.isDirty(fs.linked));
}

TEST_CASE("a released file that has lost its origin stays unreadable until it is removed",
          "[mds]") {
  Damaged fs;
  fs.put(originKey(fs.linked), "corrupt");
  CHECK(!fs.repairs("released file has a corrupt origin"));
  fs.change([&](Txn& txn) { txn.erase(originKey(fs.linked)); });
  CHECK(!fs.repairs("released file has no origin"));
  CHECK(fs.layoutOf(fs.linked).released);
  CHECK(fs.error(BeginExportOp{fs.linked, "corpus", "file", 7}) == EIO);
  REQUIRE(fs.error(UnlinkOp{fs.folder, "file"}) == 0);
  fs.requireConsistent();
}

}  // namespace trainfs::mds::origin_check_test
