#include <algorithm>
#include <catch2/catch_test_macros.hpp>

#include "backup_formats/snapshot_schedules.h"

namespace trainfs::schedules_test {

using namespace trainfs::backup;
using enum ScheduleField;

constexpr uint64_t kNow = 1'800'000'000, kHourSeconds = 3600;
constexpr InodeId kDirectory{42};

bool change(ClusterConfig& config, ScheduleField field, std::optional<uint64_t> value,
            InodeId directory = kDirectory) {
  return changeScheduleParameter(config, scheduleParameter(directory, field), value, kNow).empty();
}

TEST_CASE("the status of a schedule lives only as long as its rule") {
  ClusterConfig config;
  CHECK(!change(config, kGood, kNow));
  REQUIRE(change(config, kRule, encodeScheduleRule(kHourSeconds, 24)));
  REQUIRE(change(config, kError, 5));
  REQUIRE(change(config, kFailed, kNow));
  CHECK(std::ranges::is_sorted(config.parameters, {}, &Parameter::name));
  CHECK(std::ranges::count_if(config.parameters, isRunStatus) == 2);
  auto schedule = schedulesIn(config).at(0);
  CHECK(schedule.directory == kDirectory);
  CHECK(schedule.everySeconds == kHourSeconds);
  CHECK(schedule.keep == 24);
  CHECK(schedule.since == kNow);
  CHECK(schedule.failed == kNow);

  REQUIRE(change(config, kGood, kNow + 1));
  schedule = schedulesIn(config).at(0);
  CHECK(schedule.good == kNow + 1);
  CHECK(config.parameters.size() == 2);

  REQUIRE(change(config, kRule, std::nullopt));
  CHECK(config.parameters.empty());
}

TEST_CASE("schedules have limits") {
  ClusterConfig config;
  CHECK(!change(config, kRule, encodeScheduleRule(0, 1)));
  CHECK(!change(config, kRule, encodeScheduleRule(1, 0)));
  CHECK(!change(config, kRule, encodeScheduleRule(1, kScheduleKeepMax + 1)));
  CHECK(!change(config, kRule, encodeScheduleRule(kScheduleEverySecondsMax + 1, 1)));
  const uint64_t rule = encodeScheduleRule(1, 1);
  for (const char* name : {"snapshot.", "snapshot.0.rule", "snapshot.01.rule", "snapshot.1.other"})
    CHECK(!changeScheduleParameter(config, name, rule, kNow).empty());
  CHECK(config.parameters.empty());
  for (uint64_t inode = 1; inode <= kSchedulesMax; ++inode)
    REQUIRE(change(config, kRule, rule, {inode}));
  CHECK(!change(config, kRule, rule, {kSchedulesMax + 1}));
  CHECK(change(config, kRule, encodeScheduleRule(2, 2), {1}));
}

TEST_CASE("a schedule is due after its interval, a failure or a step of the clock") {
  SnapshotSchedule schedule{.everySeconds = kHourSeconds, .keep = 1, .since = kNow};
  CHECK(schedule.isDue(kNow));
  CHECK(schedule.overdueAfter() == kNow + (2 * kHourSeconds) + 30);
  schedule.good = kNow;
  CHECK(!schedule.isDue(kNow + kHourSeconds - 1));
  CHECK(schedule.isDue(kNow + kHourSeconds));
  CHECK(schedule.isDue(kNow - kHourSeconds));
  schedule.failed = kNow;
  CHECK(!schedule.isDue(kNow + 599));
  CHECK(schedule.isDue(kNow + 600));
}

TEST_CASE("scheduled snapshots are named by their time in UTC") {
  CHECK(scheduledName(kNow) == "auto-20270115T080000Z");
  CHECK(isScheduledName(scheduledName(kNow)));
  for (const char* name : {"", "auto-", "auto-20270115T080000Z.old", "auto-2027011xT080000Z"})
    CHECK(!isScheduledName(name));
}

}  // namespace trainfs::schedules_test
