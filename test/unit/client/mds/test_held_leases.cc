#include <catch2/catch_test_macros.hpp>
#include <map>

#include "client/mds/held_leases.h"

namespace trainfs::held_leases_test {

using namespace trainfs::client;

Node lent(uint64_t inode, uint64_t directory) {
  return {.attributes = {.inode = {inode}}, .lease = {directory}};
}

using Newest = std::map<uint64_t, uint64_t>;  // by directory
Newest reclaimed(const HeldLeases& leases) {
  auto reclaim = leases.reclaim();
  REQUIRE(reclaim);
  Newest all;
  for (auto [directory, newest] : reclaim->delegations) all[directory.value] = newest.value;
  return all;
}

TEST_CASE("whatever an answer lends is reclaimed, and nothing else") {
  HeldLeases leases;
  leases.note(lent(20, 0));
  leases.note(LookedUp{.directory = {2}});
  leases.note(DirPage{.directory = {2}});
  leases.note(Outcome{}, CreateOp{.parent = {2}});
  CHECK(reclaimed(leases).empty());

  leases.note(LookedUp{.keepName = true, .directory = {2}});
  leases.note(LookedUp{.node = lent(30, 3), .directory = {3}});
  leases.note(DirPage{.keepNames = true, .directory = {4}});
  leases.note(DirPage{.entries = {{.node = lent(51, 5)}, {.node = lent(50, 5)}}, .directory = {5}});
  leases.note(Outcome{.node = lent(7, 6), .keepNames = true}, CreateOp{.parent = {6}});
  leases.note(Outcome{.exchanged = lent(80, 8), .keepName = true, .directories = {lent(8, 1)}},
              RenameOp{.parent = {8}, .newParent = {9}});
  CHECK(reclaimed(leases) ==
        Newest{{1, 8}, {2, 0}, {3, 30}, {4, 0}, {5, 51}, {6, 7}, {7, 0}, {8, 80}, {9, 0}});
  leases.note(Outcome{.removed = {7}}, RmdirOp{.parent = {6}});
  CHECK(!reclaimed(leases).contains(7));
  leases.clear();
  CHECK(reclaimed(leases).empty());
}

TEST_CASE("a recall ends what was lent before it came, not what is lent meanwhile") {
  HeldLeases leases;
  auto fill = [&](uint64_t file) {
    leases.note(Node{.attributes = {.inode = {file}}, .mayFill = true});
  };
  for (uint64_t directory : {2, 3, 4}) leases.note(lent(10, directory));
  fill(20), fill(21);
  auto begun = leases.beginRecall();
  CHECK(!leases.reclaim());
  leases.note(lent(11, 3));
  fill(21);
  leases.endRecall({{Kept::kDirectory, {2}},
                    {Kept::kDirectory, {3}},
                    {Kept::kNames, {4}},
                    {Kept::kData, {20}},
                    {Kept::kData, {21}}},
                   begun);
  CHECK(reclaimed(leases) == Newest{{3, 11}, {4, 10}});
  CHECK(leases.reclaim()->filled == std::vector<InodeId>{{21}});
}

TEST_CASE("who cannot say what he keeps reclaims nothing until he has forgotten everything") {
  HeldLeases leases;
  leases.noteUnanswered(CreateOp{});
  CHECK(leases.reclaim());
  SECTION("a rename was not answered") {
    leases.noteUnanswered(RenameOp{});
  }
  SECTION("there are too many") {
    for (uint64_t i = 1; i <= kReclaimedMax; ++i) leases.note(lent(1, i));
    CHECK(leases.reclaim());
    leases.note(lent(1, kReclaimedMax + 1));
  }
  leases.endRecall({{Kept::kDirectory, {1}}}, leases.beginRecall());
  CHECK(!leases.reclaim());
  leases.endRecall({{Kept::kEverything, kNoInode}}, leases.beginRecall());
  CHECK(reclaimed(leases).empty());
}

}  // namespace trainfs::held_leases_test
