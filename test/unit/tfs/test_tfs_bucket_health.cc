// The findings about buckets that take real servers minutes to produce.
#include <catch2/catch_test_macros.hpp>

#include "admin/health/bucket_health.h"
#include "admin/services/bucket_client.h"

namespace trainfs::tfs::bucket_health_test {

constexpr int64_t kNow = 1'800'000'000;

// Each as KIND:SEVERITY, with a space after it.
std::string findingsOf(const BucketSurvey& survey) {
  std::string text;
  for (const auto& finding : diagnoseBuckets(mountFrom("mds:/fs"), survey, kNow))
    text += finding.kind + ":" + std::to_string(static_cast<int>(finding.severity)) + " ";
  return text;
}

TEST_CASE("a bucket is judged by its agents, tasks and link") {
  BucketSurvey survey{.links = {{.bucket = "corpus", .directory = {7}}},
                      .leadingSeconds = {{0, 100}, {1, 100}}};
  BucketActivity& bucket = survey.buckets["corpus"];
  bucket.agents = {{"a", ""}, {"b", ""}};
  bucket.servedMdts = {0, 1};
  CHECK(findingsOf(survey).empty());
  SECTION("agents get time to find a new leader") {
    bucket.servedMdts = {0};
    CHECK(findingsOf(survey) == "bucket_no_agent:1 ");
    survey.leadingSeconds[1] = 2;
    CHECK(findingsOf(survey).empty());
  }
  SECTION("a bucket without a link needs an agent only for tasks") {
    survey.links.clear();
    bucket = {};
    CHECK(findingsOf(survey).empty());
    bucket.queued = 1;
    CHECK(findingsOf(survey) == "bucket_no_agent:1 ");
  }
  SECTION("one working agent is enough") {
    bucket.agents["a"] = "access denied";
    CHECK(findingsOf(survey) == "bucket_unreachable:0 ");
    bucket.agents["b"] = "access denied";
    CHECK(findingsOf(survey) == "bucket_unreachable:1 ");
  }
  SECTION("only a long wait counts") {
    bucket.blockedFiles = 3;
    bucket.longestWaitSeconds = 60;
    CHECK(findingsOf(survey).empty());
    bucket.longestWaitSeconds = 600;
    CHECK(findingsOf(survey) == "bucket_slow:1 ");
  }
  SECTION("an old failure is not reported") {
    bucket.failures = 1;
    bucket.lastFailureSeconds = kNow - 60;
    CHECK(findingsOf(survey) == "bucket_task_failed:0 ");
    bucket.lastFailureSeconds = kNow - 3600;
    CHECK(findingsOf(survey).empty());
  }
}

}  // namespace trainfs::tfs::bucket_health_test
