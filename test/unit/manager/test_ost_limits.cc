#include <catch2/catch_test_macros.hpp>
#include <chrono>

#include "manager/core/ost_limits.h"

namespace trainfs::manager::ost_limits_test {

TEST_CASE("the moves that fit grow with the OSTs, also if each file is on all of them") {
  for (const uint32_t osts : {1U, 2U, 8U}) {
    OstShares wide;
    for (uint32_t ost = 0; ost < osts; ++ost) wide.push_back({ost, 1.0 / osts});
    OstCounts counts;
    uint32_t moves = 0;
    for (; counts.areBelow(wide, kMovesPerOst); ++moves) counts.add(wide);
    CHECK(moves == kMovesPerOst * osts);
    CHECK(counts.isBelow(osts, kMovesPerOst));
    counts.remove(wide);
    CHECK(counts.areBelow(wide, kMovesPerOst));
  }
}

TEST_CASE("the movers fit into an eighth of the memory") {
  CHECK(moversThatFit(64 * kMiB, 8 * kMiB) == kMovesPerOst);
  CHECK(moversThatFit(2 * kGiB, 8 * kMiB) == 32);
  CHECK(moversThatFit(1024 * kGiB, 8 * kMiB) == 256);
}

TEST_CASE("each OST has a rate of its own") {
  const OstPace::Instant now(std::chrono::hours(1));
  OstPace pace;
  CHECK(pace.reserve({{0, 1}}, 2 * kMiB, kMiB, now) == now);
  CHECK(pace.reserve({{1, 1}}, kMiB, kMiB, now) == now);
  CHECK(pace.reserve({{0, 0.5}, {1, 0.5}}, 2 * kMiB, kMiB, now) == now + std::chrono::seconds(2));
  CHECK(pace.reserve({{1, 1}}, kMiB, kMiB, now) == now + std::chrono::seconds(2));
}

TEST_CASE("a scan skips the files of a busy OST only while other OSTs may lack work") {
  const MoveLoad slow{.sources = {{0, 1}}}, fast{.sources = {{1, 1}}};
  MoveBacklog backlog;
  for (uint32_t i = 0; i < MoveBacklog::kPerOstMax; ++i) {
    REQUIRE(backlog.offer(slow.sources) == Offer::kSubmit);
    backlog.add(slow);
  }
  CHECK(backlog.offer(slow.sources) == Offer::kWait);

  // Another file that needs the busy OST is no reason to skip.
  backlog.add({.sources = {{0, 0.5}, {2, 0.5}}});
  CHECK(backlog.offer(slow.sources) == Offer::kWait);

  REQUIRE(backlog.offer(fast.sources) == Offer::kSubmit);
  backlog.add(fast);
  size_t skipped = 0;
  while (backlog.offer(slow.sources) == Offer::kSkip) ++skipped;
  CHECK(skipped == MoveBacklog::kRecentFiles);
}

}  // namespace trainfs::manager::ost_limits_test
