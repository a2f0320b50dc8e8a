#include "admin/health/health_report.h"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <ctime>
#include <nlohmann/json.hpp>

#include "admin/cluster/file_systems.h"
#include "admin/health/backup_health.h"
#include "admin/health/bucket_health.h"
#include "admin/health/loss_health.h"
#include "admin/health/replication.h"
#include "admin/health/trash_summary.h"
#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "backup_formats/snapshot_schedules.h"
#include "backup_formats/status.h"
#include "trainfs/base/stable_sort.h"

namespace trainfs::tfs {
namespace {

std::vector<HealthFinding> diagnoseSchedules(const Mount& mount, const ClusterConfig& config,
                                             uint64_t nowSeconds) {
  std::vector<HealthFinding> findings;
  for (const auto& schedule : backup::schedulesIn(config)) {
    const bool hasFailed = schedule.failed != 0;
    if (!hasFailed && nowSeconds <= schedule.overdueAfter()) continue;
    const auto fid = formatFid(schedule.directory);
    const auto command = fmt::format("tfs snapshot run --fid '{}' {}", fid, mount.source);
    findings.push_back(
        {.severity = Severity::kDegraded,
         .kind = hasFailed ? "snapshot_failed" : "snapshot_overdue",
         .target = "snapshot schedule of " + fid,
         .cause = hasFailed
                      ? "it failed at " + utcText(schedule.failed) + ": " + schedule.errorText()
                      : "it is overdue since " + utcText(schedule.overdueAfter()),
         .effect = schedule.good == 0 ? "no run has succeeded yet"
                                      : "the last good run was at " + utcText(schedule.good),
         .remedy = (hasFailed ? "see the reason in the manager's log, or run: "
                              : "check that trainfs-manager runs, or run: ") +
                   command});
  }
  return findings;
}

// What the survey has left open.
std::vector<Unchecked> gapsOfSurvey(const ClusterSurvey& survey) {
  if (!survey.status.error.empty())
    return {{"targets",
             "MDT0000 does not respond, and only it knows the other MDTs, the OSTs, the "
             "keys and the backups"}};
  if (survey.isOnlyThroughMount)
    return {{"replicas", "this command cannot connect to the servers"},
            {"data_ports", "this command cannot connect to the servers"}};
  for (const auto& mdt : survey.mdts)
    for (const auto& replica : mdt.replicas)
      if (!replica.denial.empty())
        return {{"replicas", "their lag, version and clock need a valid key"}};
  return {};
}

}  // namespace

std::map<uint32_t, std::string> probeOstsInUse(const ClusterStatus& status) {
  return probeOsts(portsInUse(status));
}

HealthReport examineHealth(const Mount& mount, const HealthChecks& checks) {
  HealthReport report{.survey = surveyCluster(mount)};
  const ClusterSurvey& survey = report.survey;
  const ClusterStatus& status = survey.status;
  report.unchecked = gapsOfSurvey(survey);
  const auto add = [&report](const CheckResult& more) {
    report.findings.insert(report.findings.end(), more.findings.begin(), more.findings.end());
    report.unchecked.insert(report.unchecked.end(), more.unchecked.begin(), more.unchecked.end());
  };
  std::map<uint32_t, std::string> unreachable;
  if (!survey.isOnlyThroughMount) unreachable = checks.probe(status);
  add({diagnose(mount, survey, unreachable)});
  if (status.error.empty()) add(checks.manager(mount, survey));
  add({diagnoseBackups(status.config, std::time(nullptr))});
  add({diagnoseSchedules(mount, status.config, std::time(nullptr))});
  if (status.error.empty()) add(checkBuckets(mount, survey));
  if (status.error.empty()) add(checkLosses(mount, survey, checks.showsPaths));
  add(checks.clocks(mount, survey));
  if (status.error.empty()) add(checks.keys(mount, survey));
  stableSort(report.findings, std::greater{}, &HealthFinding::severity);
  return report;
}

nlohmann::json uncheckedJson(const std::vector<Unchecked>& unchecked) {
  auto all = nlohmann::json::array();
  for (const auto& each : unchecked)
    all.push_back({{"check", each.check}, {"reason", each.reason}});
  return all;
}

nlohmann::json findingsJson(const std::vector<HealthFinding>& findings) {
  auto all = nlohmann::json::array();
  for (const auto& finding : findings)
    all.push_back({{"severity", kSeverityNames.at(static_cast<size_t>(finding.severity))},
                   {"kind", finding.kind},
                   {"target", finding.target},
                   {"cause", finding.cause},
                   {"effect", finding.effect},
                   {"remedy", finding.remedy}});
  return all;
}

nlohmann::json healthJson(const Mount& mount, const HealthReport& report) {
  const auto& status = report.survey.status;
  auto backups = nlohmann::json::array();
  for (const auto& job : backup::statusIn(status.config)) {
    backups.push_back({{"class", job.className}, {"destination", job.destination}});
    backups.back().update(backupAgesJson(job, std::time(nullptr)));
  }
  return {{"fsname", mount.fsname},
          {"source", mount.source},
          {"state", kStateNames.at(report.state())},
          {"replication", status.error.empty() ? replicationJson(status) : nlohmann::json()},
          {"authentication", status.error.empty() ? nlohmann::json(auth::modeName(status.authMode))
                                                  : nlohmann::json()},
          {"backups", backups},
          {"trash", status.error.empty() ? trashSummaryJson(status) : nlohmann::json()},
          {"findings", findingsJson(report.findings)},
          {"unchecked", uncheckedJson(report.unchecked)}};
}

}  // namespace trainfs::tfs
