#include "mds/maintenance/trash/trash_victims.h"

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <map>
#include <vector>

#include "trainfs/types.h"

namespace trainfs::trash_victims_test {

using namespace trainfs::mds;
using Holdings = std::vector<TrashHolding>;

TrashHolding holding(uint16_t mdt, uint32_t uid, uint64_t amount, uint64_t oldestNs = 1) {
  return {.mdt = mdt, .uid = uid, .amount = amount, .purgeable = amount, .oldestNs = oldestNs};
}

// What each user loses if every purge frees exactly what was asked for.
std::map<uint32_t, uint64_t> lossesOf(Holdings holdings, uint64_t needed) {
  std::map<uint32_t, uint64_t> losses;
  while (const auto victim = chooseTrashVictim(holdings, needed, false)) {
    REQUIRE(victim->amount != 0);
    for (TrashHolding& each : holdings)
      if (each.mdt == victim->mdt && each.uid == victim->uid)
        each.purgeable = each.amount -= victim->amount;
    losses[victim->uid] += victim->amount;
    needed -= victim->amount;
  }
  return losses;
}

TEST_CASE("the user who holds most loses, and no more than is needed") {
  const Holdings holdings = {holding(0, 1, 300), holding(0, 2, 1000, 9)};
  CHECK(chooseTrashVictim(holdings, 50, false) == TrashVictim{0, 2, 50});
  CHECK(chooseTrashVictim(holdings, 900, false) == TrashVictim{0, 2, 700});
  CHECK_FALSE(chooseTrashVictim(holdings, 0, false));
  CHECK_FALSE(chooseTrashVictim({}, 50, true));
  CHECK(lossesOf(holdings, 700) == std::map<uint32_t, uint64_t>{{2, 700}});
  CHECK(lossesOf(holdings, 5000) == std::map<uint32_t, uint64_t>{{1, 300}, {2, 1000}});
}

TEST_CASE("users who hold the same lose about the same") {
  const auto losses =
      lossesOf({holding(0, 1, 1000), holding(1, 2, 1000), holding(0, 3, 100)}, 1000);
  REQUIRE(losses.size() == 2);
  CHECK(losses.at(1) > 450);
  CHECK(losses.at(2) > 450);
}

TEST_CASE("a user's holdings on all MDTs count together, and the oldest goes first") {
  Holdings holdings = {holding(0, 1, 500), holding(0, 2, 400, 7), holding(1, 2, 300, 5)};
  for (size_t turn = 0; turn < holdings.size(); ++turn) {
    CHECK(chooseTrashVictim(holdings, 100, false) == TrashVictim{1, 2, 100});
    std::ranges::rotate(holdings, holdings.begin() + 1);
  }
}

TEST_CASE("no user loses in place of one whose files cannot be destroyed, until writes fail") {
  Holdings holdings = {holding(0, 1, 500), holding(0, 2, 900)};
  holdings[1].purgeable = 30;
  CHECK(chooseTrashVictim(holdings, 100, false) == TrashVictim{0, 2, 30});
  holdings[1].purgeable = 0;
  CHECK_FALSE(chooseTrashVictim(holdings, 100, false));
  CHECK(chooseTrashVictim(holdings, 100, true) == TrashVictim{0, 1, 100});
}

TEST_CASE("an OST keeps a fifth free, and a large one less") {
  const auto need = [](uint64_t total, uint64_t available, bool isRefusing = false) {
    return needOfOst({.totalBytes = total, .availableBytes = available}, isRefusing).amount;
  };
  CHECK(need(500 * kMiB, 100 * kMiB) == 0);
  CHECK(need(500 * kMiB, 70 * kMiB) == 30 * kMiB);
  CHECK(need(16'000 * kGiB, 100 * kGiB) == 76 * kGiB);
  CHECK(need(40 * kMiB, 8 * kMiB) == 0);
  CHECK(need(40 * kMiB, 8 * kMiB, true) == 10 * kMiB);
  CHECK(need(0, 0, true) == 0);

  const OstNeed inodes = needOfOst(
      {.totalBytes = kGiB, .availableBytes = kGiB, .files = 1000, .freeFiles = 60}, false);
  CHECK(inodes.countsObjects);
  CHECK(inodes.amount == 40);
}

TEST_CASE("an MDT counts the free pages in its store, and its map size") {
  const Space disk{.totalBytes = 1000 * kMiB, .availableBytes = 150 * kMiB};
  StoreFill store{.mapBytes = 100 * kGiB, .fileBytes = 700 * kMiB};
  CHECK(needOfMdt(disk, store).bytes == 50 * kMiB);
  CHECK_FALSE(needOfMdt(disk, store).isCritical);
  store.unusedBytes = 50 * kMiB;
  CHECK(needOfMdt(disk, store).bytes == 0);
  store.isFull = true;
  CHECK(needOfMdt(disk, store).bytes != 0);
  CHECK(needOfMdt(disk, store).isCritical);

  const Space large{.totalBytes = 1000 * kGiB, .availableBytes = 900 * kGiB};
  const MdtNeed mapped = needOfMdt(large, {.mapBytes = 1000 * kMiB, .fileBytes = 950 * kMiB});
  CHECK(mapped.bytes == 150 * kMiB);
  CHECK(mapped.isCritical);
  CHECK(needOfMdt(disk, {}).bytes == 0);
}

}  // namespace trainfs::trash_victims_test
