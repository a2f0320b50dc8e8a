// tfs quota, setquota and project: command lines, and tables as `lfs` has them.
#include <catch2/catch_test_macros.hpp>
#include <climits>
#include <nlohmann/json.hpp>
#include <sstream>

#include "admin/output/durations.h"
#include "tfs/quota/project_options.h"
#include "tfs/quota/quota_format.h"
#include "tfs/quota/setquota_options.h"

namespace trainfs::quota_test {

using namespace trainfs::tfs;

constexpr int64_t kNow = 1'000'000'000;
constexpr uint64_t kMiB = 1 << 20;

template <typename Request>
Request parse(Request (*parser)(int, char**), const std::string& line) {
  std::vector<std::string> words;
  std::istringstream in("tfs " + line);
  for (std::string word; in >> word;) words.push_back(word);
  std::vector<char*> pointers;
  for (auto& word : words) pointers.push_back(word.data());
  pointers.push_back(nullptr);
  return parser(static_cast<int>(words.size()), pointers.data());
}
SetquotaRequest setquota(const std::string& line) {
  return parse(parseSetquota, line);
}
ProjectRequest project(const std::string& line) {
  return parse(parseProject, line);
}

uint64_t seconds(const std::string& text) {
  INFO(text);
  uint64_t result = 0;
  REQUIRE(parseDuration(text, result));
  return result;
}

// The outcome of a command line for somebody who has limits.
Quota limitsAfter(const std::string& line) {
  Quota quota{.id = 7, .bytes = {0, 1 * kMiB, 2 * kMiB, 0}, .inodes = {0, 10, 20, 0}};
  auto request = setquota("-u 7 " + line + " /mnt");
  INFO(line);
  REQUIRE(request.error == "");
  REQUIRE(changeLimits(request, quota) == "");
  return quota;
}

TEST_CASE("durations are written and read as 1w2d3h4m5s") {
  REQUIRE(formatDuration(0) == "0s");
  REQUIRE(formatDuration(604800) == "1w");
  REQUIRE(formatDuration(604800 - 60) == "6d23h59m");
  REQUIRE(formatDuration(788645) == "1w2d3h4m5s");
  REQUIRE(seconds("1w2d3h4m5s") == 788645);
  REQUIRE(seconds("5s1w") == 604805);
  REQUIRE(seconds("90") == 90);
  uint64_t ignored = 0;
  for (const char* wrong :
       {"", "w", "1x", "1w2", "-1", "1 1", "1.5s", "99999999999999999999", "99999999999999w"}) {
    INFO(wrong);
    REQUIRE_FALSE(parseDuration(wrong, ignored));
  }
}

TEST_CASE("a quota is a title, columns and a row for each file system") {
  Quota quota{.id = 0, .bytes = {4360 * 1024, 0, 0, 0}, .inodes = {265, 0, 0, 0}};
  REQUIRE(quotaTitle({QuotaKind::kUser, 0}, "root", {}) ==
          "Disk quotas for usr root (uid 0):\n"
          "     Filesystem  kbytes  bquota  blimit  bgrace   files  iquota  ilimit  igrace \n");
  REQUIRE(quotaRow("/mnt/trainfs", "root", quota, kNow, {}) ==
          "   /mnt/trainfs    4360       0       0       -     265       0       0       - \n");
  auto title = quotaTitle({QuotaKind::kProject, 1000}, "vision", {});
  REQUIRE(title.starts_with("Disk quotas for prj vision (pid 1000):\n"));
}

TEST_CASE("a star marks what has passed a limit, and the grace says how long it may") {
  Quota quota{.id = 7,
              .bytes = {1 * kMiB + 1, 1 * kMiB, 2 * kMiB, kNow + 604740},
              .inodes = {20, 10, 20, kNow}};
  REQUIRE(quotaRow("/mnt", "", quota, kNow, {}) ==
          "           /mnt   1025*    1024    2048 6d23h59m     20*      10      20 expired \n");
  quota.inodes = {20, 0, 20, 0};  // the hard limit, without a soft one
  REQUIRE(quotaRow("/mnt", "", quota, kNow, {}).ends_with("    20*       0      20       - \n"));
}

TEST_CASE("sizes for people have a unit, and many owners a column with their names") {
  Quota quota{.id = 7, .bytes = {1536 * kMiB, 900 * 1024, uint64_t{10} << 40, 0}, .inodes = {}};
  QuotaTable table{.human = true, .owners = true};
  REQUIRE(
      quotaTitle({QuotaKind::kGroup, 0}, "", table) ==
      "Disk grp quotas\n"
      "     Filesystem  quota_id    used  bquota  blimit  bgrace   files  iquota  ilimit  igrace "
      "\n");
  REQUIRE(
      quotaRow("/mnt", "staff", quota, kNow, table) ==
      "           /mnt     staff    1.5G    900k     10T       -       0       0       0       - "
      "\n");
}

TEST_CASE("a quota as JSON is in bytes") {
  Quota quota{.id = 7, .bytes = {10, 5, 20, kNow}, .inodes = {1, 0, 0, 0}};
  auto json = quotaJson("/mnt", QuotaKind::kProject, "vision", quota);
  REQUIRE(json["type"] == "project");
  REQUIRE(json["bytes"]["used"] == 10);
  REQUIRE(json["bytes"]["grace_ends"] == "2001-09-09T01:46:40.000000000Z");
  REQUIRE(json["inodes"]["grace_ends"].is_null());
}

TEST_CASE("setquota changes the limits that are given, and only those") {
  REQUIRE(limitsAfter("-B 4M").bytes.hard == 4 * kMiB);
  REQUIRE(limitsAfter("-B 4M").bytes.soft == 1 * kMiB);
  REQUIRE(limitsAfter("-B 4M").inodes.hard == 20);
  REQUIRE(limitsAfter("--block-softlimit 512 --inode-softlimit=0").bytes.soft == 512 * 1024);
  REQUIRE(limitsAfter("--block-softlimit 512 --inode-softlimit=0").inodes.soft == 0);
  REQUIRE(limitsAfter("-i 10k -I 1M").inodes.soft == 10240);
  REQUIRE(limitsAfter("-B 0 -b 1T").bytes.soft == uint64_t{1} << 40);
  Quota quota{.id = 7, .bytes = {0, 1 * kMiB, 2 * kMiB, 0}, .inodes = {}};
  REQUIRE(changeLimits(setquota("-u 7 -B 1000 /mnt"), quota) ==
          "the hard limit for bytes, 1024000, would be below the soft limit, 1048576");
}

TEST_CASE("setquota -t takes times, and no name") {
  auto request = setquota("-g --block-grace 1w /mnt -t");
  REQUIRE(request.error == "");
  REQUIRE(request.times);
  REQUIRE(request.owner.kind == QuotaKind::kGroup);
  REQUIRE(request.bytes.graceSeconds == 604800);
  REQUIRE_FALSE(request.inodes.graceSeconds.has_value());
  REQUIRE(request.path == "/mnt");
}

TEST_CASE("setquota says what is wrong") {
  for (const char* wrong :
       {"", "/mnt", "-u 7 /mnt", "-u 7 -b 1", "-u 7 -b 1 /mnt /other", "-u 7 -g 7 -b 1 /mnt",
        "-u no-such-user -b 1 /mnt", "-u 0 -b 1 /mnt", "-p 4294967295 -b 1 /mnt", "-u 7 -b x /mnt",
        "-u 7 -b -1 /mnt", "-u 7 -x /mnt", "-t -u /mnt", "-t -u -b 1x /mnt",
        "-t -u -b 4294967296 /mnt", "-t -b 1w /mnt"}) {
    INFO(wrong);
    REQUIRE(setquota(wrong).error != "");
  }
}

TEST_CASE("project lists, sets, checks and clears") {
  REQUIRE(project("f").action == ProjectRequest::kList);
  REQUIRE(project("f").depthMax == 1);
  REQUIRE(project("-d -r f").depthMax == 0);
  auto set = project("-srp 1000 d e");
  REQUIRE(set.action == ProjectRequest::kSet);
  REQUIRE(set.project == 1000);
  REQUIRE(set.inherit);
  REQUIRE(set.depthMax == UINT_MAX);
  REQUIRE(set.paths == std::vector<std::string>{"d", "e"});
  REQUIRE(project("-s d").action == ProjectRequest::kSet);
  REQUIRE(project("-c -0 -p 5 d").action == ProjectRequest::kCheck);
  REQUIRE(project("-Ck d").action == ProjectRequest::kClear);
  for (const char* wrong : {"", "-p", "-p x f", "-p 4294967295 f", "-c -C f", "-c -s f", "-0 f",
                            "-k f", "-C -p 1 f", "-p 1 --json f", "--nonsense f"}) {
    INFO(wrong);
    REQUIRE(project(wrong).error != "");
  }
}

TEST_CASE("names of projects are read as projid(5) has them") {
  std::istringstream text("# ours\nvision:1000\n\n:5\nspeech:x\nnothing\nspeech:1001\n");
  auto projects = parseProjects(text);
  REQUIRE(projects == std::map<std::string, uint32_t>{{"vision", 1000}, {"speech", 1001}});
}

}  // namespace trainfs::quota_test
