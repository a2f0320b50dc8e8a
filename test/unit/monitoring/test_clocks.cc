// How the leader and `tfs health` decide which clock is wrong.
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>

#include "admin/health/clock_health.h"
#include "mds/base/leader_clock.h"
#include "mds/server/service/clock_vote.h"

namespace trainfs::clocks_test {

constexpr int64_t kTrueSeconds = 1'800'000'000, kTrueMs = kTrueSeconds * 1000;
constexpr int64_t kJumpSeconds = 365 * 86400;

struct ClockedLeader {
  int64_t ahead = 0, lastCommand = kTrueSeconds, elapsed = 0;  // seconds
  mds::LeaderClock clock{{.wall = [this] { return Time{kTrueSeconds + elapsed + ahead, 0}; },
                          .steady = [this] { return std::chrono::seconds(elapsed); },
                          .hasVoters = [] { return true; }},
                         {lastCommand, 0}};
};

TEST_CASE("a new leader needs no vote after a short pause", "[clock]") {
  ClockedLeader leader{.lastCommand = kTrueSeconds - 600};
  CHECK_FALSE(leader.clock.awaitsVote());
  CHECK(leader.clock.forExpiry().seconds == kTrueSeconds);
}

TEST_CASE("the time runs on while no other node confirms the leader's clock", "[clock]") {
  ClockedLeader leader{.ahead = GENERATE(kJumpSeconds, -kJumpSeconds)};
  REQUIRE(leader.clock.awaitsVote());
  leader.clock.vote(std::vector<int64_t>(GENERATE(0, 1, 3), kTrueMs));
  leader.elapsed = 10;
  CHECK_FALSE(leader.clock.awaitsVote());
  CHECK(leader.clock.now().seconds == kTrueSeconds + 10);
  CHECK(leader.clock.wallAhead() == std::chrono::seconds(leader.ahead));
  leader.ahead = 0;
  CHECK(leader.clock.wallAhead().count() == 0);
}

TEST_CASE("a majority takes the time back from a store that is ahead", "[clock]") {
  ClockedLeader leader{.lastCommand = kTrueSeconds + kJumpSeconds};
  leader.clock.vote({kTrueMs, INT64_MAX});
  CHECK(leader.clock.now().seconds == kTrueSeconds);
}

TEST_CASE("a confirmed step forward counts for expiry only after a day", "[clock]") {
  ClockedLeader leader;
  leader.ahead = kJumpSeconds;
  leader.clock.vote({kTrueMs + (kJumpSeconds * 1000)});
  CHECK(leader.clock.now().seconds == kTrueSeconds + kJumpSeconds);
  CHECK(leader.clock.forExpiry().seconds == kTrueSeconds);
  leader.elapsed = 86400;
  CHECK(leader.clock.forExpiry() == leader.clock.now());
}

TEST_CASE("an OSS on the leader's node does not confirm its clock", "[clock]") {
  std::map<uint32_t, mds::Ost> osts;
  const auto add = [&](uint32_t index, const char* node, bool active) {
    osts[index].record.node = node;
    osts[index].active = active;
  };
  add(0, "own", true);
  CHECK(mds::chooseClockVoters(osts, "own") == std::vector<uint32_t>{0});
  add(1, "down", false);
  CHECK(mds::chooseClockVoters(osts, "own").empty());
  add(2, "other", true);
  add(3, "other", true);
  CHECK(mds::chooseClockVoters(osts, "own") == std::vector<uint32_t>{2});
}

TEST_CASE("health blames the minority of the clocks", "[clock]") {
  CHECK(tfs::diagnoseClocks({{"a", 90'000}, {"b", 91'000}}).empty());
  const auto findings = tfs::diagnoseClocks({{"a", 90'000}, {"b", 0}});
  REQUIRE(findings.size() == 1);
  CHECK(findings[0].target == "a");
  CHECK(findings[0].severity == tfs::Severity::kNotice);
}

}  // namespace trainfs::clocks_test
