// Encoding in the state machine: what cancels it, and what the swap does to all holders.
#include "striping/encoding.h"

#include <string>
#include <vector>

#include "mds/maintenance/manager/inode_scan.h"
#include "mds/state/namespace/encodings.h"
#include "mds/state/namespace/moves.h"
#include "mds/state/namespace/shares.h"
#include "striping/layout.h"
#include "striping/placement.h"
#include "trainfs/protocol/fragments.h"
#include "unit/mds/trash/trash_fixture.h"

namespace trainfs::mds::encoding_test {

constexpr ParityCode kCode{4, 2};
constexpr ChainId kGroup = parityGroup(kCode, 1);
constexpr uint64_t kToken = 5, kLargeBytes = kEncodedFileBytesMin;

struct Encoding : TrashFixture {
  InodeId large = file(kRootInode, "large");

  Encoding() : TrashFixture(kLevelParity) {
    Layout layout = placedLayout();
    layout.parity = kCode;
    REQUIRE(error(SetLayoutOp{large, layout}) == 0);
    REQUIRE(error(OpenWriteOp{large}, writer) == 0);
    const ReportOp report{
        .inode = large, .sizeBytes = kLargeBytes, .usedBytes = kLargeBytes, .exists = {{0, 0}}};
    REQUIRE(error(report, writer) == 0);
  }
  Layout target() {
    Layout layout = striping::encodingTarget(layoutOf(large), kCode, kLargeBytes, "");
    striping::setChains(layout.components.back(), {kGroup});
    return layout;
  }
  int begin() {
    return error(BeginMoveOp{large, kToken, target(), layoutOf(large).generation}, reader);
  }
  int install(const std::vector<InodeId>& clones = {}) {
    return error(SwapSharedOp{{large, kToken, {{0, 0}}}, 0, clones}, reader);
  }
  bool isGarbage(uint32_t generation) {
    return view()->get(garbageKey(large, generation)).has_value();
  }
};

TEST_CASE("an encoded file is shared until it is emptied", "[mds][parity]") {
  Encoding fs;
  const Layout before = fs.layoutOf(fs.large);
  CHECK(scanInodesOnOsts(*fs.view(), kNoInode, {kGroup.value}, false).files.empty());
  REQUIRE(fs.begin() == 0);
  CHECK(fs.error(SwapLayoutOp{fs.large, kToken, {{0, 0}}}, fs.reader) == EINVAL);
  CHECK(fs.error(SwapSharedOp{{fs.large, kToken, {}}, 0, {}}, fs.reader) == EINVAL);
  REQUIRE(fs.install() == 0);
  CHECK(fs.isGarbage(before.generation));
  REQUIRE(fs.error(UnshareOp{fs.large}) == 0);
  const Layout encoded = fs.layoutOf(fs.large);
  CHECK(encoded.isEncoded());
  CHECK(encoded.isShared());
  CHECK(holdersOf(*fs.view(), fs.large, encoded) == std::vector{fs.large});
  CHECK(scanInodesOnOsts(*fs.view(), kNoInode, {kGroup.value}, false).files.size() == 1);
  fs.requireConsistent();

  SetAttrOp grow{.inode = fs.large, .mask = kSetSize, .sizeBytes = kLargeBytes + 1};
  CHECK(fs.error(grow) == kObjectsAreShared);
  grow.mask = kGrowSize;
  CHECK(fs.error(grow) == kObjectsAreShared);

  REQUIRE(fs.error(SetAttrOp{.inode = fs.large, .mask = kSetSize}) == 0);
  CHECK(fs.layoutOf(fs.large).components == encoded.former);
  CHECK(fs.layoutOf(fs.large).parity == kCode);
  CHECK(fs.isGarbage(encoded.generation));
  fs.requireConsistent();
}

TEST_CASE("a writer or another size cancels an encoding", "[mds][parity]") {
  Encoding fs;
  REQUIRE(fs.begin() == 0);
  SECTION("a writer that has left again") {
    REQUIRE(fs.error(OpenWriteOp{fs.large}, fs.writer) == 0);
    CHECK(fs.error(BeginMoveOp{fs.large, kToken + 1, fs.target(), fs.layoutOf(fs.large).generation},
                   fs.reader) == ETXTBSY);
    REQUIRE(fs.error(ReleaseOp{fs.large}, fs.writer) == 0);
  }
  SECTION("a new size") {
    const SetAttrOp grow{.inode = fs.large, .mask = kSetSize, .sizeBytes = 2 * kLargeBytes};
    REQUIRE(fs.error(grow) == 0);
  }
  CHECK(fs.install() != 0);
  CHECK(!fs.layoutOf(fs.large).isEncoded());
  REQUIRE(fs.error(EndMoveOp{fs.large, kToken}, fs.reader) == 0);
  CHECK(fs.isGarbage(fs.layoutOf(fs.large).generation + 1));
  fs.requireConsistent();
}

TEST_CASE("an encoding takes all clones along, also those in the trash", "[mds][parity]") {
  Encoding fs;
  const uint32_t generation = fs.layoutOf(fs.large).generation;
  const InodeId clone = fs.cloned(fs.large, "clone"), removed = fs.cloned(fs.large, "removed");
  const auto id = fs.remove("removed");
  REQUIRE(fs.begin() == 0);
  CHECK(*holdersToEncode(*fs.view(), fs.large, fs.layoutOf(fs.large)) ==
        std::vector{clone, removed});
  CHECK(fs.install({clone}) == EAGAIN);
  REQUIRE(fs.install({clone, removed}) == 0);
  CHECK(fs.isGarbage(generation));
  CHECK(fs.layoutOf(clone).source == fs.large);
  fs.requireConsistent();

  REQUIRE(fs.error(UnlinkOp{kRootInode, "large"}) == 0);
  REQUIRE(fs.error(UnlinkOp{kRootInode, "clone"}) == 0);
  CHECK(!fs.isGarbage(generation + 1));
  CHECK(fs.bytesOnChains() == kLargeBytes / kCode.data);
  fs.requireConsistent();
  CHECK(fs.layoutOf(fs.restore(id, "removed")).isEncoded());
  fs.requireConsistent();
}

TEST_CASE("only a move gives a file an encoded layout", "[mds][parity]") {
  Encoding fs;
  const SetLayoutOp set{fs.file(kRootInode, "empty"), fs.target()};
  CHECK(fs.error(set) == EINVAL);
  CHECK(set.featureLevel() == kLevelParity);
  auto create = fs.creation(kRootInode, "new", S_IFREG | S_IRUSR);
  CHECK(create.featureLevel() == 0);
  create.layout = fs.target();
  CHECK(fs.error(create) == EINVAL);
}

}  // namespace trainfs::mds::encoding_test
