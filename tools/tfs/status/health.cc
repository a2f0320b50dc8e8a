// tfs health: says whether all is well, and otherwise what to do.
#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include <algorithm>
#include <chrono>
#include <cstdio>
#include <ctime>
#include <nlohmann/json.hpp>
#include <thread>

#include "admin/cluster/key_choice.h"
#include "admin/health/backup_health.h"
#include "admin/health/health_report.h"
#include "admin/health/replication.h"
#include "admin/health/trash_summary.h"
#include "admin/output/durations.h"
#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "admin/output/progress.h"
#include "tfs/access/sources.h"
#include "tfs/cli/command_line.h"
#include "trainfs/base/stable_sort.h"

namespace trainfs::tfs {
namespace {

using Clock = std::chrono::steady_clock;

constexpr Clock::duration kPollIntervalMin = std::chrono::milliseconds(250);
constexpr Clock::duration kPollIntervalMax = std::chrono::seconds(5);
constexpr uint64_t kWaitSecondsMax = 365 * 86400;

std::string progressLine(const HealthReport& report, const ReplicationSummary& summary) {
  if (summary.progress.objectsTotal != 0)
    return fmt::format("{} chains{}: {}", summary.pending(),
                       summary.parity.groups.pending() == 0 ? "" : " and parity groups",
                       summary.progress.describe());
  if (report.findings.empty()) return "waiting";
  const auto& worst = report.findings.front();
  return printable(fmt::format("waiting: {}: {}", worst.target, worst.cause));
}

// A script waits for the servers and the copies, as between the steps of an upgrade. It must not be
// stopped by one node with an old key, or by a manager or bucket agent that it has yet to start.
void demoteFindingsThatNeedNoWait(HealthReport& report) {
  for (auto& finding : report.findings)
    if (finding.kind.starts_with("key_") || finding.kind.starts_with("bucket_") ||
        finding.kind == kNoManagerKind)
      finding.severity = Severity::kNotice;
  stableSort(report.findings, std::greater{}, &HealthFinding::severity);
}

// Every attempt looks for the leader again, so an MDS failover only delays the result.
HealthReport waitUntilHealthy(const Mount& mount, Clock::time_point deadline, bool waits) {
  const auto start = Clock::now();
  for (;;) {
    auto report = examineHealth(mount);
    if (waits) demoteFindingsThatNeedNoWait(report);
    const auto summary = summarizeReplication(report.survey.status);
    const auto now = Clock::now();
    if (now >= deadline || isDenial(report.survey.status.error) ||
        (report.state() == 0 && summary.pending() == 0)) {
      hideProgress();
      return report;
    }
    showProgress(progressLine(report, summary));
    // A long rebuild is polled less often: each attempt fetches the whole chain table.
    const auto interval = std::clamp((now - start) / 20, kPollIntervalMin, kPollIntervalMax);
    std::this_thread::sleep_until(std::min(deadline, now + interval));
  }
}

void printReport(const Mount& mount, const HealthReport& report) {
  const auto& status = report.survey.status;
  size_t replicas = 0, replicasUp = 0;
  for (const auto& mdt : report.survey.mdts) {
    replicas += mdt.replicas.size();
    replicasUp += mdt.upCount();
  }
  const auto up =
      report.survey.isOnlyThroughMount ? "unknown" : fmt::format("{} of {}", replicasUp, replicas);
  std::printf("%s is %s (MDT replicas up: %s", printable(mount.fsname).c_str(),
              kStateNames[report.state()], up.c_str());
  if (status.error.empty())
    std::printf(", OSTs up: %td of %zu, clients: %zu",
                std::ranges::count_if(status.osts, &TargetStatus::isWritable), status.osts.size(),
                status.sessionCount);
  const auto printHealthy = [](const char* what, const StateTallies& rows) {
    if (rows.total != 0)
      std::printf(", healthy %s: %zu of %zu", what, rows.of(ChainHealth::kHealthy).count,
                  rows.total);
  };
  const auto summary = summarizeReplication(status);
  printHealthy("chains", summary.chains);
  printHealthy("parity groups", summary.parity.groups);
  std::puts(")");
  for (const auto& job : backup::statusIn(status.config))
    std::puts(describeBackupAges(job, std::time(nullptr)).c_str());
  if (usesTrash(status)) std::puts(describeTrashSummary(status).c_str());
  // A monitoring job without an admin key would get the same lines at every run.
  const bool namesGaps = isatty(STDERR_FILENO) != 0 || report.survey.isOnlyThroughMount ||
                         whyNoAdminCheck(mount, report.survey).empty();
  for (const auto& each : report.unchecked)
    if (namesGaps) warning(kHealth.name, "not checked: " + each.check + ": " + each.reason);
  for (const auto& finding : report.findings)
    std::printf("\n%s: %s\n  cause:  %s\n  effect: %s\n  remedy: %s\n",
                kSeverityNames[static_cast<int>(finding.severity)],
                printable(finding.target).c_str(), printable(finding.cause).c_str(),
                finding.effect.c_str(), printable(finding.remedy).c_str());
}

int runHealth(int argc, char** argv) {
  bool json = false;
  uint64_t waitSeconds = 0;
  const auto takeWait = [&](const std::string& value) -> std::string {
    if (parseDuration(value, waitSeconds) && waitSeconds <= kWaitSecondsMax) return {};
    return "invalid time '" + printable(value) +
           "' for --wait; examples: 300, 10m, 2h (at most 365d)";
  };
  auto [exitStatus, words] =
      readCommandLine(kHealth, argc, argv, {{"json", 0, json}, {"wait", 'w', takeWait}});
  if (exitStatus) return *exitStatus;
  const auto deadline = Clock::now() + std::chrono::seconds(waitSeconds);
  auto all = nlohmann::json::array();
  int worst = 0;
  const int error = forEachSource(kHealth.name, words, [&](const Mount& mount) {
    if (mount.fsname.empty())
      return usageError(kHealth.name,
                        "'" + mount.source + "' is not of the form HOST[,HOST...]:/FSNAME");
    const auto report = waitUntilHealthy(mount, deadline, waitSeconds != 0);
    // EPERM would read as "degraded".
    if (const auto& reason = report.survey.status.error; isDenial(reason))
      return failure(kHealth.name, mount.source + ": cannot check: " + reason, EACCES);
    worst = std::max(worst, report.state());
    if (json)
      all.push_back(healthJson(mount, report));
    else
      printReport(mount, report);
    return 0;
  });
  if (json) printJson(all);
  return error != 0 ? error : worst;
}

constexpr const char* kHealthHelp = R"(Usage: tfs health [--wait SECONDS] [--json] [PATH|SOURCE]
Checks quorum, leaders, replica lag, OSTs, copies and parity, scrub results, refused targets,
connection limits, space, versions, keys, buckets and the manager. Each finding names the target,
the cause, the effect and a remedy. It also names the checks that it could not make. PATH is any
path on the file system (default: all that are mounted). With a SOURCE, HOST[,HOST...]:/FSNAME, no
mount is needed.

The exit status is 0 if the file system is healthy, 1 if it is degraded and 2 if it is unavailable.

  -w, --wait SECONDS     first wait until the file system is healthy and all data has all its
                         copies or fragments, but at most this long: 300, 10m, 2h
      --json             print JSON

Examples:
  tfs health
  tfs health --wait 10m && echo 'the next node can be rebooted'
  tfs health --json mds1,mds2,mds3:/trainfs
)";

}  // namespace

const Command kHealth = {"health", "say whether all is well, and what to do if not", kHealthHelp,
                         runHealth};

}  // namespace trainfs::tfs
