#include <catch2/catch_test_macros.hpp>

#include "backup/policy.h"
#include "backup/status.h"

namespace trainfs::policy_test {

using namespace trainfs::backup;

const std::string kLeastPolicy =
    "source = '/mnt/'\n[destination.nas]\npath = '/nas'\n[destination.cloud]\nurl = 's3://b/p'\n";

std::string classOf(const Policy& policy, const std::string& path) {
  const auto* found = policy.classOf(path);
  return found == nullptr ? "excluded" : found->name;
}

TEST_CASE("the default classes need only a source and destinations") {
  const auto [policy, error] = parsePolicy(kLeastPolicy);
  REQUIRE(error.empty());
  CHECK(policy.source == "/mnt");
  CHECK(policy.findClass("critical")->destinations == std::vector<std::string>{"nas", "cloud"});
  CHECK(policy.findClass("important")->destinations == std::vector<std::string>{"nas"});
  CHECK(policy.checkpoint.destinations.size() == 2);
  CHECK(classOf(policy, "runs/7/checkpoints/a/b") == "critical");
  CHECK(classOf(policy, "datasets/model.pt") == "critical");
  CHECK(classOf(policy, "datasets/a.jpg") == "important");
  CHECK(classOf(policy, "mydatasets/a.jpg") == "normal");
}

TEST_CASE("a policy's own classes match first, by a name or by a path from the source") {
  const auto [policy, error] = parsePolicy(
      "exclude = '**/tmp/**'\n" + kLeastPolicy +
      "[class.raw]\npatterns = ['datasets/*/raw/', '/top']\nevery = 'daily'\nKEEP = '2 weeks'\n");
  REQUIRE(error.empty());
  CHECK(policy.findClass("raw")->keepSeconds == 14 * 86400);
  CHECK(classOf(policy, "datasets/a/raw/x.pt") == "raw");
  CHECK(classOf(policy, "b/datasets/a/raw/x") == "important");
  CHECK(classOf(policy, "top/x") == "raw");
  CHECK(classOf(policy, "a/top") == "normal");
  CHECK(classOf(policy, "models/tmp/x") == "excluded");
}

TEST_CASE("a wrong policy is refused with its line") {
  for (const char* wrong :
       {"rate = 5", "rate = '5Mb'", "path = '/both'", "pasword-file = '/p'", "password-file = 'p'",
        "[class.own]", "[class.'a.b']", "[destination.third]", "= 1"}) {
    INFO(wrong);
    CHECK(parsePolicy(kLeastPolicy + wrong).error.starts_with("line 6: "));
  }
  for (const char* wrong : {"every = 24", "keep = '0d'", "to = 'tape'", "patterns = ['a/**/b']",
                            "patterns = ['../a']", "to = ['nas', 'nas']"}) {
    INFO(wrong);
    CHECK(parsePolicy(kLeastPolicy + "[class.critical]\n" + wrong).error.starts_with("line 7: "));
  }
  CHECK_FALSE(parsePolicy("").error.empty());
}

TEST_CASE("the newest backup never expires") {
  CHECK(expiredAmong({10, 30, 20}, 5, 1000) == std::vector<size_t>{0, 2});
  CHECK(expiredAmong({10, 998, 999}, 5, 1000) == std::vector<size_t>{0});
  CHECK(expiredAmong({}, 5, 1000).empty());
}

TEST_CASE("a clock jump ages a backup by at most one gap") {
  using Times = std::vector<int64_t>;
  CHECK(withoutClockJumps({100, 110, 120}, 20, 125) == Times{100, 110, 120});
  CHECK(withoutClockJumps({100, 110, 9000}, 20, 9000) == Times{8970, 8980, 9000});
  CHECK(withoutClockJumps({100, 9000, 120}, 20, 120) == Times{100, 120, 120});
}

TEST_CASE("a clock jump leaves most backups of a class that keeps them for a day") {
  constexpr int64_t kHourSeconds = 3600, kNow = 10'000 * kHourSeconds;
  const BackupClass hourly{.everySeconds = kHourSeconds, .keepSeconds = 24 * kHourSeconds};
  std::vector<int64_t> times;
  for (int64_t hour = 0; hour < 24; ++hour) times.push_back(hour * kHourSeconds);
  times.push_back(kNow);
  times = withoutClockJumps(times, countedGapSeconds(hourly), kNow);
  CHECK(expiredAmong(times, hourly.keepSeconds, kNow).size() == 6);
}

TEST_CASE("the status of a backup is stored in parameters") {
  trainfs::ClusterConfig config;
  for (const auto& [name, value] : parametersOf({"critical", "nas", 1, 0, 3})) {
    CHECK(checkStatusParameter(config, name).empty());
    if (value) config.parameters.push_back({name, *value});
  }
  const auto jobs = statusIn(config);
  REQUIRE(jobs.size() == 1);
  CHECK((jobs[0].destination == "nas" && jobs[0].good == 1 && jobs[0].overdue == 3));
  CHECK_FALSE(checkStatusParameter(config, "backup.critical.good").empty());
}

}  // namespace trainfs::policy_test
