// Moves and layout extensions in the state machine.
#include "fixture.h"
#include "lib/cpp/store_problems.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/moves.h"
#include "striping/layout.h"
#include "striping/layout_record.h"

namespace trainfs::mds::move_test {

constexpr uint64_t kToken = 77;

Layout layoutOn(const std::vector<ChainId>& chains) {
  Layout layout = striping::defaultLayout();
  striping::setChains(layout.components[0], chains);
  return layout;
}

struct Moving : Fixture<MemStore> {
  SessionId mover = session();
  InodeId moved = file(kRootInode, "file");

  Layout layout() { return loadNode(*view(), moved)->layout(); }
  int begin(uint64_t token = kToken) {
    return error(BeginMoveOp{moved, token, layoutOn({{2}, {3}}), layout().generation}, mover);
  }
  int swapLayout() { return error(SwapLayoutOp{moved, kToken, {{0, 1}}}, mover); }
  bool isGarbage(uint32_t generation) {
    return view()->get(garbageKey(moved, generation)).has_value();
  }
};

TEST_CASE("a swap installs the target, keeps the attributes and frees the old objects", "[mds]") {
  Moving fs;
  const auto before = fs.attributes(fs.moved);
  REQUIRE(fs.begin() == 0);
  CHECK(fs.begin() == 0);
  CHECK(fs.begin(kToken + 1) == EBUSY);
  CHECK(fs.error(SwapLayoutOp{fs.moved, kToken, {}}, fs.session()) == ECANCELED);
  CHECK(fs.error(SwapLayoutOp{fs.moved, kToken, {{0, 2}}}, fs.mover) == EINVAL);
  CHECK(fs.layout().generation == 1);
  REQUIRE(fs.swapLayout() == 0);
  CHECK(fs.layout().generation == 2);
  CHECK(fs.layout().components[0].exists == std::vector{false, true});
  CHECK(fs.attributes(fs.moved) == before);
  CHECK(fs.isGarbage(1));
  CHECK(fs.error(EndMoveOp{fs.moved, kToken}, fs.mover) == 0);
  CHECK(!fs.isGarbage(2));
}

TEST_CASE("an abandoned target becomes garbage, and its generation is not used again", "[mds]") {
  Moving fs;
  REQUIRE(fs.begin() == 0);
  SECTION("by its mover") {
    REQUIRE(fs.error(EndMoveOp{fs.moved, kToken}, fs.mover) == 0);
  }
  SECTION("with its session") {
    REQUIRE(fs.error(EndSessionOp{fs.mover}) == 0);
    fs.mover = fs.session();
  }
  CHECK(fs.isGarbage(2));
  REQUIRE(fs.error(ReapedOp{fs.moved, 2}) == 0);
  REQUIRE(fs.begin() == 0);
  CHECK(findMove(*fs.view(), fs.moved)->target.generation == 3);
  REQUIRE(fs.error(SetLayoutOp{fs.moved, placedLayout()}) == 0);
  CHECK(fs.layout().generation == 4);
  CHECK(fs.swapLayout() == ECANCELED);
  CHECK(problemsOf(*fs.view()).empty());
}

TEST_CASE("an interrupted move frees the file, and keeps its target until it ends", "[mds]") {
  Moving fs;
  REQUIRE(fs.begin() == 0);
  REQUIRE(fs.error(InterruptMoveOp{fs.moved, fs.mover, kToken + 1}) == 0);
  CHECK(fs.begin(kToken + 1) == EBUSY);
  REQUIRE(fs.error(InterruptMoveOp{fs.moved, fs.mover, kToken}) == 0);
  CHECK(fs.swapLayout() == ECANCELED);
  CHECK(fs.begin() == ECANCELED);
  CHECK(problemsOf(*fs.view()).empty());

  REQUIRE(fs.begin(kToken + 1) == 0);
  CHECK(findMove(*fs.view(), fs.moved)->target.generation == 3);
  CHECK(isMoveTarget(*fs.view(), {fs.moved, 2, 0, 0}));
  CHECK(!fs.isGarbage(2));
  SECTION("by its mover") {
    REQUIRE(fs.error(EndMoveOp{fs.moved, kToken}, fs.mover) == 0);
    CHECK(fs.error(SwapLayoutOp{fs.moved, kToken + 1, {}}, fs.mover) == 0);
    CHECK(!fs.isGarbage(3));
  }
  SECTION("with its session") {
    REQUIRE(fs.error(EndSessionOp{fs.mover}) == 0);
    CHECK(fs.isGarbage(3));
  }
  CHECK(fs.isGarbage(2));
  CHECK(!fs.view()->hasAny(kMovesPrefix));
  CHECK(nextGeneration(*fs.view(), fs.moved, fs.layout().generation) == 4);
  CHECK(problemsOf(*fs.view()).empty());
}

TEST_CASE("the target outlives a truncated or removed file until its mover lets go", "[mds]") {
  Moving fs;
  REQUIRE(fs.begin() == 0);
  SECTION("truncated") {
    REQUIRE(fs.error(SetAttrOp{.inode = fs.moved, .mask = kSetSize}) == 0);
  }
  SECTION("removed") {
    REQUIRE(fs.error(UnlinkOp{kRootInode, "file", {}}) == 0);
  }
  CHECK(fs.swapLayout() == ECANCELED);
  CHECK(!fs.isGarbage(2));
  REQUIRE(fs.error(EndMoveOp{fs.moved, kToken}, fs.mover) == 0);
  CHECK(fs.isGarbage(2));
  CHECK(problemsOf(*fs.view()).empty());
}

TEST_CASE("a layout does not change during a size recovery", "[mds]") {
  Moving fs;
  REQUIRE(fs.begin() == 0);
  REQUIRE(fs.error(OpenWriteOp{fs.moved}) == 0);
  CHECK(fs.swapLayout() == EAGAIN);
  CHECK(fs.error(SplitComponentOp{fs.moved, 1, 0, kBlockBytes, {{5}}}) == EAGAIN);
}

TEST_CASE("a split keeps the objects before it, and only the last component splits", "[mds]") {
  Moving fs;
  const auto before = fs.layout();
  const uint64_t at = 67 * kBlockBytes;
  CHECK(fs.error(SplitComponentOp{fs.moved, 1, 0, at + 1, {{5}}}) == EINVAL);
  CHECK(fs.error(SplitComponentOp{fs.moved, 2, 0, at, {{5}}}) == EAGAIN);
  REQUIRE(fs.error(SplitComponentOp{fs.moved, 1, 0, at, {{5}}}) == 0);
  const auto after = fs.layout();
  CHECK(striping::split(fs.moved, after, {0, at}).extents ==
        striping::split(fs.moved, before, {0, at}).extents);
  CHECK(striping::split(fs.moved, after, {at, 1}).extents ==
        std::vector<ObjectExtent>{{{fs.moved, 1, 1, 0}, {5}, 0, 1, at}});
  CHECK(striping::encodeLayout(after)[0] == 3);
  CHECK(striping::shapeOf(after) == striping::shapeOf(before));
  CHECK(striping::extensibleComponent(after) == 1);
  CHECK(fs.error(SplitComponentOp{fs.moved, 1, 0, kBlockBytes, {{6}}}) == EINVAL);
}

}  // namespace trainfs::mds::move_test
