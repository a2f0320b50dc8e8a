// The rules of kLevelSafeBuckets in apply(), which hold whatever the leader or an agent has seen.
#include "mds/state/namespace/buckets/imports.h"
#include "mds/state/namespace/buckets/key_index.h"
#include "origin_fixture.h"

namespace trainfs::mds::last_copy_test {

struct SafeFixture : OriginFixture {
  SafeFixture() : OriginFixture(kLevelSafeBuckets) { restore(linked); }

  Origin exportAs(const std::string& version) {
    Origin object{"corpus", "file", version, "etag of " + version, kSizeBytes};
    REQUIRE(error(BeginExportOp{linked, "corpus", "file", 7}) == 0);
    REQUIRE(error(CommitExportOp{linked, 7, 7, object}) == 0);
    return object;
  }
  int releaseCurrent() { return error(ReleaseDataOp{linked, originOf(linked), true}, agent); }
  int remove(bool onlyReleased, InodeId within = kNoInode) {
    return error(RemoveImportedOp{{folder, "file"}, originOf(linked), onlyReleased, within}, agent);
  }
};

TEST_CASE("a refresh cannot replace or remove an exported file", "[mds]") {
  SafeFixture fs;
  const Origin other = fs.originOf(fs.linked);
  fs.exportAs("v2");
  CHECK(fs.release(fs.linked) == EBUSY);
  for (int round = 0; round < 2; ++round) {
    CHECK(fs.remove(false) == EBUSY);
    CHECK(importTarget(*fs.view(), *findInode(*fs.view(), fs.folder), "file", other).state ==
          ImportTarget::kTaken);
    CHECK(fs.releaseCurrent() == 0);
  }
  fs.requireConsistent();
}

TEST_CASE("a drop spares a file with a name outside the linked directory", "[mds]") {
  SafeFixture fs;
  REQUIRE(fs.release(fs.linked) == 0);
  CHECK(fs.remove(true) == EACCES);
  REQUIRE(fs.error(LinkOp{fs.linked, kRootInode, "outside"}) == 0);
  CHECK(fs.remove(true, fs.folder) == EACCES);
  REQUIRE(fs.error(UnlinkOp{kRootInode, "outside"}) == 0);
  CHECK(fs.remove(true, fs.folder) == 0);
}

TEST_CASE("an exported version is known after its file is gone", "[mds]") {
  SafeFixture fs;
  const Origin foreign = fs.originOf(fs.linked), own = fs.exportAs("v2");
  CHECK(filesOfKey(*fs.view(), own, kNoInode, 2).size() == 1);
  REQUIRE(fs.error(PinOriginsOp{own, {fs.linked}}) == 0);
  CHECK(fs.releaseCurrent() == EBUSY);
  REQUIRE(fs.error(UnlinkOp{fs.folder, "file"}) == 0);
  CHECK(filesOfKey(*fs.view(), own, kNoInode, 2).empty());
  CHECK(isOwnExport(*fs.view(), own, 0));
  CHECK(!isOwnExport(*fs.view(), foreign, 7));
}

TEST_CASE("a file is adopted only if no writer came during the comparison", "[mds]") {
  SafeFixture fs;
  const Origin object = fs.originOf(fs.linked);
  REQUIRE(fs.error(ForgetOriginsOp{"corpus", {fs.linked}}) == 0);
  for (const bool isOpened : {true, false}) {
    REQUIRE(fs.error(AdoptOp{fs.linked, object, 7, true}) == 0);
    if (isOpened) fs.openAndClose(fs.linked);
    CHECK(fs.error(AdoptOp{fs.linked, object, 7, false, true, -1}) == (isOpened ? ECANCELED : 0));
    CHECK(findOrigin(*fs.view(), fs.linked).has_value() == !isOpened);
  }
  CHECK(fs.recordOf(fs.linked).isKept());
  fs.requireConsistent();
}

TEST_CASE("a dead writer leaves a file clean only if it could not write", "[mds]") {
  for (const bool unshares : {false, true}) {
    SafeFixture fs;
    const InodeId made = fs.file(fs.folder, "made");
    REQUIRE(fs.error(OpenWriteOp{made}, fs.writer) == 0);
    fs.write(made, SafeFixture::kSizeBytes, fs.writer);
    REQUIRE(fs.error(ReleaseOp{made}, fs.writer) == 0);
    fs.linked = made;
    fs.exportAs("v2");
    REQUIRE(fs.error(OpenWriteOp{made}, fs.writer) == 0);
    CHECK(fs.layoutOf(made).isShared());
    if (unshares) REQUIRE(fs.error(UnshareOp{made}) == 0);
    REQUIRE(fs.error(OpenWriteOp{made}, kMdsItself) == 0);
    REQUIRE(fs.error(EndSessionOp{fs.writer}, kMdsItself) == 0);
    CHECK(fs.isDirty(made));
    REQUIRE(fs.error(ReleaseOp{made}, kMdsItself) == 0);
    CHECK(fs.isDirty(made) == unshares);
    fs.requireConsistent();
  }
}

}  // namespace trainfs::mds::last_copy_test
