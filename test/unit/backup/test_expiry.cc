#include <algorithm>
#include <catch2/catch_test_macros.hpp>

#include "backup/plan/expiry.h"
#include "lib/cpp/seed.h"

namespace trainfs::expiry_test {

using namespace trainfs::backup;
using Ids = std::vector<std::string>;
using IdSet = std::set<std::string>;

constexpr int64_t kHourSeconds = 3600, kYearSeconds = 8760 * kHourSeconds;

// An hourly class at one destination. The IDs count from "0".
struct Site {
  BackupClass of{.name = "c", .everySeconds = kHourSeconds, .keepSeconds = 3 * kHourSeconds};
  ExpiryFacts facts{.fileSystem = "ours", .now = kYearSeconds};
  std::vector<StoredBackup> backups;
  int made = 0;

  ExpiryPlan plan() const { return planExpiry(backups, {of}, facts); }
  StoredBackup& store(uint64_t files, const std::string& owner = "ours") {
    const auto held = plan().held;
    facts.now += kHourSeconds;
    StoredBackup next{.id = std::to_string(made++),
                      .className = "c",
                      .seconds = facts.now,
                      .fileSystem = owner,
                      .treeFiles = files,
                      .holds = {held.begin(), held.end()}};
    markLoss(backups, next);
    backups.push_back(next);
    return backups.back();
  }
  Ids expire() {
    const auto expired = plan().expired;
    std::erase_if(backups, [&](auto& each) { return std::ranges::count(expired, each.id) != 0; });
    Ids left;
    for (const auto& each : backups) left.push_back(each.id);
    return left;
  }
  Ids runFor(int hours, uint64_t files) {
    for (int i = 0; i < hours; ++i) {
      store(files);
      expire();
    }
    return expire();
  }
};

TEST_CASE("backups expire by age, except the newest") {
  Site site;
  CHECK(site.runFor(6, 10) == Ids{"3", "4", "5"});
  site.of.keepSeconds = 1;
  site.facts.now += kYearSeconds;
  CHECK(site.expire() == Ids{"5"});
}

TEST_CASE("the backup before a loss of files is held until its release") {
  Site site;
  site.runFor(2, 100);
  site.runFor(1, 3);
  CHECK(site.runFor(6, 100) == Ids{"1", "6", "7", "8"});
  CHECK(site.plan().held == IdSet{"1"});
  site.facts.released = {"1"};
  CHECK(site.expire() == Ids{"6", "7", "8"});
}

TEST_CASE("a loss that spans several backups holds the one before it") {
  Site site;
  site.runFor(2, 100);
  site.runFor(1, 55);
  CHECK(site.runFor(6, 0) == Ids{"1", "2", "6", "7", "8"});

  Site slower;
  for (const uint64_t files : {100, 100, 60, 35, 10, 0}) slower.runFor(1, files);
  CHECK(slower.runFor(6, 0) == Ids{"1", "9", "10", "11"});
}

TEST_CASE("a release lasts while the loss goes on, and covers no later loss") {
  Site site;
  for (const uint64_t files : {1000, 600, 350}) site.runFor(1, files);
  REQUIRE(site.plan().held == IdSet{"0"});
  site.facts.released = {"0"};
  for (const uint64_t files : {150, 70, 30, 30}) {
    site.runFor(1, files);
    CHECK(site.plan().held.empty());
  }
  CHECK(site.expire() == Ids{"4", "5", "6"});
  site.runFor(1, 0);
  CHECK(site.plan().held == IdSet{"6"});
}

TEST_CASE("a slow clean-up holds nothing, and hides no sudden loss") {
  Site site;
  site.of.keepSeconds = kYearSeconds;
  for (uint64_t files = 1000; files > 300; files -= 10) site.store(files);
  CHECK(site.plan().held.empty());
  const auto last = site.backups.back().id;
  site.store(0);
  CHECK(site.plan().held.contains(last));
}

TEST_CASE("a job waits only for overdue expiry, and at most for one interval") {
  const BackupClass hourly{.everySeconds = kHourSeconds};
  CHECK(expiryPatienceSeconds(hourly, 23 * kHourSeconds) == 0);
  CHECK(expiryPatienceSeconds(hourly, -kYearSeconds) == 0);
  CHECK(expiryPatienceSeconds(hourly, 24 * kHourSeconds) == kHourSeconds);
  CHECK(expiryPatienceSeconds({.everySeconds = kYearSeconds}, kYearSeconds) == 6 * kHourSeconds);
}

TEST_CASE("only a large loss of files counts") {
  const auto counts = [](uint64_t before, uint64_t after) {
    return hasFarFewerFiles({.treeFiles = before}, {.treeFiles = after});
  };
  CHECK((counts(1, 0) && counts(10, 1) && counts(1000, 499)));
  CHECK_FALSE((counts(0, 0) || counts(2, 1) || counts(4, 1) || counts(1000, 500)));
}

TEST_CASE("partial backups expire, and the good one before them does not") {
  Site site;
  site.store(10);
  for (int i = 0; i < 6; ++i) site.store(10).isPartial = true;
  CHECK(site.expire() == Ids{"0", "4", "5", "6"});
}

TEST_CASE("foreign backups stay until they are adopted, and an empty successor holds the last") {
  for (const char* owner : {"lost", ""}) {
    Site site;
    site.store(1, owner);
    site.store(1, owner);
    for (int i = 0; i < 2; ++i) site.store(i);
    site.of.keepSeconds = 1;
    auto unadopted = site;
    CHECK(unadopted.expire() == Ids{"0", "1", "3"});
    site.facts.adopted = {"0", "1"};
    CHECK(site.expire() == Ids{"1", "2", "3"});
    CHECK(site.runFor(1, 1) == Ids{"1", "4"});
  }
}

TEST_CASE("untagged backups are ours if the status has the time of one") {
  Site site;
  for (int i = 0; i < 3; ++i) site.store(1, "");
  const uint64_t second = site.backups[1].seconds;
  CHECK(ownUntagged(site.backups, {{"c", "nas", second}}) == IdSet{"0", "1"});
  CHECK(ownUntagged(site.backups, {{"c", "nas", second + 1}, {"d", "nas", second}}).empty());
}

TEST_CASE("a backup ages from the last run that found it unchanged") {
  Site site;
  site.runFor(2, 10);
  site.facts.now += kYearSeconds;
  site.facts.jobs = {{"c", "nas", static_cast<uint64_t>(site.facts.now)}};
  CHECK(site.expire() == Ids{"1"});
  auto& successor = site.store(10);
  successor.replaced = "1";
  successor.replacedSeconds = successor.seconds - kHourSeconds;
  CHECK(site.expire() == Ids{"1", "2"});
  CHECK(site.runFor(2, 10) == Ids{"2", "3", "4"});
}

TEST_CASE("a clock jump ages a backup by at most one gap, and holds the last one") {
  Site site;
  site.of.keepSeconds = 24 * kHourSeconds;
  site.runFor(24, 10);
  const int64_t lastRun = site.facts.now;
  CHECK_FALSE(isClockJump(site.of, lastRun, lastRun + (20 * kHourSeconds)));
  CHECK(isClockJump(site.of, lastRun, lastRun + kYearSeconds));
  CHECK(isClockJump(site.of, lastRun, lastRun - kHourSeconds));
  site.facts.now += kYearSeconds;
  site.facts.beforeJump = {"23"};
  site.store(10);
  CHECK(site.plan().expired.size() == 6);
  site.facts.beforeJump.clear();
  CHECK(site.runFor(30, 10).front() == "23");
}

TEST_CASE("expiry never breaks a chain, ends a hold or takes a foreign backup") {
  SEEDED(random);
  Site site;
  IdSet kept;
  std::string lastOwn;
  for (int round = 0; round < 300; ++round) {
    const bool isForeign = random.chance(5);
    auto& made = site.store(random.chance(10) ? 0 : 100, isForeign ? "other" : "ours");
    made.isPartial = random.chance(10);
    if (random.chance(50)) made.holds.clear();
    if (!isForeign && !lastOwn.empty() && random.chance(70)) {
      made.form = BackupForm::kDelta;
      made.previous = lastOwn;
    }
    if (isForeign)
      kept.insert(made.id);
    else
      lastOwn = made.id;
    for (const auto& id : site.plan().held) kept.insert(id);
    if (random.chance(10)) site.facts.released.merge(site.plan().held);
    const auto left = site.expire();
    const auto isLeft = [&](const std::string& id) { return std::ranges::count(left, id) == 1; };
    for (const auto& id : kept) REQUIRE((isLeft(id) || site.facts.released.contains(id)));
    for (const auto& each : site.backups) REQUIRE((each.previous.empty() || isLeft(each.previous)));
    REQUIRE((lastOwn.empty() || isLeft(lastOwn)));
  }
  CHECK(site.backups.size() < 300);
}

TEST_CASE("tags describe a backup, and hide chains from release 0.2.0") {
  const StoredBackup delta{.id = "b",
                           .className = "c",
                           .seconds = 5,
                           .files = 4,
                           .order = 9,
                           .fileSystem = "ours",
                           .form = BackupForm::kDelta,
                           .previous = "a",
                           .treeFiles = 70,
                           .holds = {"x", "y"},
                           .replaced = "a",
                           .replacedSeconds = 3,
                           .beforeLoss = "x",
                           .lossSeconds = 4};
  const auto tags = tagsOf(delta, 4);
  CHECK(backupsAmong({{"b", tags, 4}}) == std::vector{delta});
  CHECK(backupsAmong({{"b", tags, 3}}).at(0).isPartial);
  for (const auto& tag : tags)
    CHECK_FALSE((tag.starts_with("trainfs-class=") || tag.starts_with("trainfs-time=")));
  auto repeated = delta;
  repeated.isPartial = true;
  CHECK(backupsAmong({{"b", tags, 4}, {"d", tagsOf(repeated, 4), 4}}).at(0).isPartial);

  const auto old = backupsAmong({{"a", {"trainfs-class=c", "trainfs-time=5"}, 8}, {"z", {"mine"}}});
  REQUIRE(old.size() == 1);
  CHECK((old[0].treeFiles == 7 && old[0].fileSystem.empty() && !old[0].isPartial));
}

TEST_CASE("the pauses between partial backups double") {
  constexpr uint64_t kWeek = 168 * kHourSeconds;
  JobStatus job{.good = kWeek, .failed = 2 * kWeek};
  int runs = 0;
  for (uint64_t now = job.failed; now < 4 * kWeek; now += 60) {
    if (!isRunDue(job, kWeek, now) || !isDueAfterPartial(job, kWeek, now)) continue;
    job.failed = now;
    ++runs;
  }
  CHECK(runs == 11);
}

TEST_CASE("the status fields of level 10 do not take the place of the older ones") {
  ClusterConfig config;
  for (size_t i = 0; i < (kClassesMax + 1) * kDestinationsMax; ++i) {
    for (const auto& [name, value] : parametersOf({std::to_string(i), "d", 1, 1, 1, 1, 1, 1, 1})) {
      REQUIRE(checkStatusParameter(config, name).empty());
      config.parameters.push_back({name, 1});
    }
  }
  CHECK_FALSE(checkStatusParameter(config, "backup.x.d.held").empty());
  CHECK((needsLevelBackups("backup.x.d.proved") && !needsLevelBackups("backup.x.d.good")));
}

}  // namespace trainfs::expiry_test
