#include "admin/health/bucket_health.h"

#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>

#include <algorithm>
#include <ctime>

#include "admin/health/backup_health.h"
#include "admin/health/leader_check.h"
#include "admin/output/durations.h"
#include "admin/output/plain_text.h"
#include "admin/services/bucket_client.h"

namespace trainfs::tfs {
namespace {

constexpr const char* kBucketsCheck = "buckets";
constexpr uint32_t kLongRestoreWaitSeconds = 300;
constexpr int64_t kRecentBucketFailureSeconds = 900;
constexpr int64_t kRecentBucketCorruptionSeconds = 86400;

class BucketDiagnosis {
 public:
  BucketDiagnosis(const Mount& mount, const std::string& name, std::vector<HealthFinding>& findings)
      : mount_(mount), name_(name), findings_(findings) {}

  void checkAgents(const BucketSurvey& survey, const BucketActivity& bucket) {
    const bool isLinked = survey.linkOf(name_) != nullptr;
    if (!isLinked && bucket.queued + bucket.running == 0) return;
    std::vector<std::string> unserved;
    for (const auto& [mdt, seconds] : survey.leadingSeconds)
      if (seconds >= kAgentsReturnSeconds && std::ranges::count(bucket.servedMdts, mdt) == 0)
        unserved.push_back(fmt::format("MDT{:04x}", mdt));
    if (!unserved.empty() && bucket.agents.empty()) {
      add(Severity::kDegraded, "bucket_no_agent",
          isLinked ? "it is linked, but no agent has it" : "files need it, but no agent has it",
          waitingReaders(bucket), kBucketAgentAdvice);
    } else if (!unserved.empty()) {
      add(Severity::kDegraded, "bucket_no_agent",
          fmt::format("none of its agents is in contact with {}", fmt::join(unserved, ", ")),
          waitingReaders(bucket), "read the log of agent " + bucket.agents.begin()->first);
    }
    const auto hasProblem = [](const auto& agent) { return !agent.second.empty(); };
    const auto first = std::ranges::find_if(bucket.agents, hasProblem);
    if (first == bucket.agents.end()) return;
    const size_t count = std::ranges::count_if(bucket.agents, hasProblem);
    const bool failsForAll = count == bucket.agents.size();
    add(failsForAll ? Severity::kDegraded : Severity::kNotice, "bucket_unreachable",
        fmt::format("requests fail for {} of {} agents; {} reports: {}", count,
                    bucket.agents.size(), first->first, first->second),
        failsForAll ? "reads of its released files wait or fail" : "restores can be slower",
        "check the endpoint and the credentials in that agent's configuration, and its network");
  }

  void checkTasks(const BucketActivity& bucket, int64_t nowSeconds) {
    if (bucket.blockedFiles != 0 && bucket.longestWaitSeconds >= kLongRestoreWaitSeconds)
      add(Severity::kDegraded, "bucket_slow",
          "a read has waited for a restore for " + formatDuration(bucket.longestWaitSeconds),
          waitingReaders(bucket),
          "add agents, or run `tfs bucket load` before the job; see: " + command("status"));
    if (!bucket.lastCorruption.empty() &&
        nowSeconds - bucket.lastCorruptionSeconds < kRecentBucketCorruptionSeconds)
      add(Severity::kNotice, "bucket_download_corrupt",
          fmt::format("a download was corrupt at {}: {}", utcText(bucket.lastCorruptionSeconds),
                      bucket.lastCorruption),
          "its data was dropped, but a program may have read parts of it before",
          "check the object, and the network and memory of the agents; set `verify-before-read` in "
          "their configuration to keep such data from programs");
    if (bucket.failures != 0 &&
        nowSeconds - bucket.lastFailureSeconds < kRecentBucketFailureSeconds)
      add(Severity::kNotice, "bucket_task_failed",
          fmt::format("failed tasks: {}; the last at {}: {}", bucket.failures,
                      utcText(bucket.lastFailureSeconds), bucket.lastFailure),
          "the commands or reads that needed those tasks have failed",
          // The agent's message has the advice that fits its cause.
          "correct that cause, and repeat them; the agents' logs name each failed task");
  }

  void checkLink(const LinkedBucket& link) {
    if (link.isRemoved) {
      add(Severity::kDegraded, "bucket_directory_removed",
          "its linked directory " + formatFid(link.directory) + " has been removed",
          "it cannot be refreshed, or linked to another directory", command("unlink"));
    } else if (link.conflicts != 0) {
      add(Severity::kNotice, "bucket_conflicts",
          "conflicts in the last refresh: " + std::to_string(link.conflicts),
          "those names show the local files, and not the objects of the bucket",
          "rename or remove the files that this command names, and run it again: " +
              command("refresh"));
    }
  }

 private:
  static std::string waitingReaders(const BucketActivity& bucket) {
    if (bucket.blockedFiles == 0) return "reads of its released files will wait";
    return "files that applications wait for: " + std::to_string(bucket.blockedFiles);
  }

  std::string command(const char* verb) const {
    return fmt::format("tfs bucket {} {} {}", verb, shellWord(name_), shellWord(mount_.place()));
  }

  void add(Severity severity, const char* kind, const std::string& cause, const std::string& effect,
           const std::string& remedy) {
    const auto target = name_.empty() ? "exports of new files" : "bucket " + printable(name_);
    findings_.push_back({severity, kind, target, printable(cause), effect, printable(remedy)});
  }

  const Mount& mount_;
  const std::string& name_;
  std::vector<HealthFinding>& findings_;
};

}  // namespace

std::vector<HealthFinding> diagnoseBuckets(const Mount& mount, const BucketSurvey& survey,
                                           int64_t nowSeconds) {
  std::vector<HealthFinding> findings;
  for (const auto& [name, bucket] : survey.buckets) {
    BucketDiagnosis diagnosis(mount, name, findings);
    if (!name.empty()) diagnosis.checkAgents(survey, bucket);
    diagnosis.checkTasks(bucket, nowSeconds);
    if (const LinkedBucket* link = survey.linkOf(name)) diagnosis.checkLink(*link);
  }
  return findings;
}

CheckResult checkBuckets(const Mount& mount, const ClusterSurvey& survey) {
  if (survey.status.featureLevel < kLevelBuckets) return {};
  if (auto obstacle = whyNoAdminCheck(mount, survey); !obstacle.empty())
    return {{}, {{kBucketsCheck, std::move(obstacle)}}};
  BucketSurvey buckets;
  CheckResult result = askEachLeader(kBucketsCheck, mount, survey,
                                     [&](const Mount& mdt) { return surveyBuckets(mdt, buckets); });
  result.findings = diagnoseBuckets(mount, buckets, std::time(nullptr));
  return result;
}

}  // namespace trainfs::tfs
