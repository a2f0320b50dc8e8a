#include "mds/state/namespace/snapshot_pins.h"

#include "fixture.h"

namespace trainfs::mds::snapshot_pins_test {

struct Snapshots : Fixture<MemStore> {
  Snapshots() { REQUIRE(error(RaiseLevelOp{kLevelSmallFiles, kLevelSmallFiles}) == 0); }

  int changeSeal(InodeId inode, uint32_t mask) {
    return error(SetAttrOp{.inode = inode, .mask = mask, .flags = kSealed});
  }
  InodeId sealed(std::string name) {
    const InodeId top = directory(kRootInode, std::move(name));
    REQUIRE(changeSeal(top, kAddMarks) == 0);
    return top;
  }
  int pin(SessionId client, InodeId top) {
    return error(PinSnapshotOp{client, top, attributes(top).ctime});
  }
};

TEST_CASE("a snapshot keeps its seal until the last session that has pinned it ends", "[mds]") {
  Snapshots fs;
  const InodeId top = fs.sealed("top"), other = fs.sealed("other");
  const std::vector clients = {fs.session(), fs.session()};
  for (const SessionId client : clients) REQUIRE(fs.pin(client, top) == 0);
  CHECK(fs.pin(clients[0], top) == 0);
  CHECK(fs.pin(clients[0], other) == EMLINK);
  CHECK(sessionsPinning(*fs.view(), top) == clients);
  CHECK(fs.changeSeal(other, kRemoveMarks) == 0);
  for (const SessionId client : clients) {
    CHECK(fs.changeSeal(top, kRemoveMarks) == EBUSY);
    CHECK(fs.error(RmdirOp{kRootInode, "top"}) == EROFS);
    REQUIRE(fs.error(EndSessionOp{client}) == 0);
  }
  CHECK(fs.changeSeal(top, kRemoveMarks) == 0);
  for (const auto& [key, value] : fs.content()) CHECK(key[0] != 'S');
}

TEST_CASE("only a directory that has stayed sealed can be pinned", "[mds]") {
  Snapshots fs;
  const SessionId client = fs.session();
  const InodeId top = fs.sealed("top"), file = fs.file(kRootInode, "file");
  const PinSnapshotOp earlier{client, top, fs.attributes(top).ctime};
  REQUIRE(fs.changeSeal(file, kAddMarks) == 0);
  CHECK(fs.pin(client, file) == ESTALE);
  CHECK(fs.pin({999}, top) == ESTALE);
  REQUIRE(fs.changeSeal(top, kRemoveMarks) == 0);
  CHECK(fs.pin(client, top) == ESTALE);
  REQUIRE(fs.changeSeal(top, kAddMarks) == 0);
  CHECK(fs.error(earlier) == ESTALE);
  CHECK(!isPinned(*fs.view(), top));
}

}  // namespace trainfs::mds::snapshot_pins_test
