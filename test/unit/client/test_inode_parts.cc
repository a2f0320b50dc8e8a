// The parts of an inode, each alone.
#include <catch2/catch_test_macros.hpp>
#include <memory>

#include "client/cache/open_state.h"
#include "client/cache/write_state.h"

namespace trainfs::client::inode_parts_test {

constexpr InodeId kPartsInode{7};

TEST_CASE("a closed file counts as written until its last report", "[client]") {
  OpenState state;
  CHECK(state.addHandle(true));
  state.raiseTo(OpenState::Told::kMarked);
  CHECK(state.dropHandle(true).lastWriter);
  CHECK(state.announceAgain(kPartsInode, true).value_or(OpenFile{}).writing);
  CHECK(state.told() == OpenState::Told::kMarked);
  CHECK(!state.reportUse(kPartsInode).writing);
  CHECK(state.told() == OpenState::Told::kWriting);
  CHECK(!state.announce(kPartsInode, false));
  CHECK(state.needsRelease());
  CHECK(!state.announceAgain(kPartsInode, false));
  CHECK(state.isIdle());
}

TEST_CASE("a closed file whose create is queued is still announced", "[client]") {
  OpenState state;
  state.noteCreated(true, false, true);
  CHECK(state.announceAgain(kPartsInode, false).value_or(OpenFile{}).writing);
  CHECK(state.needsRelease());
}

TEST_CASE("a late reply to a create for reading keeps another process's write mark", "[client]") {
  OpenState state;
  state.raiseTo(OpenState::Told::kMarked);
  state.noteCreated(false, false, false);
  CHECK(state.told() == OpenState::Told::kMarked);
}

TEST_CASE("a grant is pinned until the MDS has acknowledged the release", "[client]") {
  OpenState state;
  state.addHandle(false);
  state.keepGrantPin(std::make_shared<int>());
  CHECK(state.announce(kPartsInode, false).has_value());
  CHECK(state.dropHandle(false).last);
  state.beginRelease();
  CHECK(state.isReleasing());
  CHECK(state.hasGrantPin());
  state.endRelease();
  CHECK(!state.hasGrantPin());
}

TEST_CASE("a subscription that the MDS has renewed outlasts the end of the earlier one",
          "[client]") {
  constexpr auto kGrowth = OpenState::Event::kGrowth;
  OpenState state;
  state.subscribe(kGrowth, 5);
  state.subscribe(kGrowth, 6);
  state.unsubscribe(kGrowth, 5);
  CHECK(state.since(kGrowth) == 6);
  state.unsubscribe(kGrowth, 6);
  CHECK(state.since(kGrowth) == 0);
  CHECK(state.wasShared());
}

TEST_CASE("an overwrite allocates only in a file that may have holes", "[client]") {
  constexpr uint64_t kUnit = kAllocationBytes;
  Allocation allocation;
  allocation.noteWrite({0, kUnit}, 0);
  CHECK(allocation.neededBy({0, kUnit}, kUnit) == 0);
  allocation.noteWrite({9 * kUnit, kUnit}, kUnit);
  CHECK(!allocation.isDense());
  CHECK(allocation.neededBy({0, kUnit}, 10 * kUnit) == kUnit);
  CHECK(allocation.estimate(10 * kUnit) == 2 * kUnit);
}

TEST_CASE("a new verifier for an unsynced object is a loss, also after a failed sync", "[client]") {
  const ObjectRef object{{.inode = kPartsInode}, ChainId{0}};
  SyncState state;
  Losses losses;
  state.noteChange(object, 1, nullptr, losses);
  state.noteChange(object, 1, nullptr, losses);
  const auto taken = state.take(kPartsInode, nullptr);
  REQUIRE(taken.size() == 1);
  state.noteChange(object, 2, nullptr, losses);
  CHECK(!losses.untold());
  state.putBack(object.object, taken.begin()->second, losses);
  CHECK(losses.untold());
}

TEST_CASE("a failed write needs one fence, and its stray bytes outlive the inode", "[client]") {
  SyncState state;
  Losses losses;
  state.noteFailure(true);
  CHECK(state.takeUnfenced());
  CHECK(!state.takeUnfenced());
  SyncState later;
  later.restore(state.takePast(losses), losses);
  CHECK(later.hasStrayBytes());
}

}  // namespace trainfs::client::inode_parts_test
