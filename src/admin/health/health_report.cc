#include "admin/health/health_report.h"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <ctime>
#include <nlohmann/json.hpp>

#include "admin/cluster/file_systems.h"
#include "admin/cluster/key_choice.h"
#include "admin/health/backup_health.h"
#include "admin/health/clock_health.h"
#include "admin/health/replication.h"
#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "admin/services/key_client.h"
#include "backup/snapshot_schedules.h"
#include "backup/status.h"

namespace trainfs::tfs {
namespace {

constexpr int64_t kSecondsPerHour = 3600;
constexpr int64_t kExpiryNoticeHours = int64_t{14} * 24;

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

// Notices for server and admin keys that expire soon or have expired. Only an admin key can list
// keys, so there are none for other callers.
std::vector<HealthFinding> diagnoseKeys(const Mount& mount, const ClusterStatus& status) {
  if (!status.error.empty() || status.authMode == auth::Mode::kOff) return {};
  if (const auto own = ownKey(mount); !own || own->role != auth::Role::kAdmin) return {};
  std::vector<ListedKey> keys;
  try {
    keys = KeyClient(mount).list();
  } catch (const Failure&) {
    return {};  // the leader has gone since the survey, and the next check will say so
  }
  std::vector<HealthFinding> findings;
  for (const auto& listed : keys) {
    const auth::KeyInfo& key = listed.key;
    const int64_t hoursLeft = (key.expires - std::time(nullptr)) / kSecondsPerHour;
    if (key.role == auth::Role::kClient || listed.revoked != 0 || key.expires == 0 ||
        hoursLeft >= kExpiryNoticeHours)
      continue;
    findings.push_back(
        {.severity = Severity::kNotice,
         .kind = "key_expires",
         .target = fmt::format("{} key '{}'", auth::roleName(key.role), key.name),
         .cause = listed.expired ? "it has expired"
                                 : fmt::format("it expires within {} h", hoursLeft + 1),
         .effect = "the programs that use it are refused after its expiry",
         .remedy = fmt::format("tfs key rotate {} --expires TIME {}; then install the new file",
                               key.name, mount.source)});
  }
  return findings;
}

}  // namespace

HealthReport examineHealth(const Mount& mount, const OstProbe& probe, const ClockCheck& clocks) {
  HealthReport report{.survey = surveyCluster(mount)};
  const auto& status = report.survey.status;
  report.findings =
      diagnose(mount, report.survey, probe ? probe(status) : probeOsts(portsInUse(status)));
  const auto addBeforeNotices = [&all = report.findings](const std::vector<HealthFinding>& more) {
    for (const auto& finding : more)
      all.insert(std::ranges::find(all, Severity::kNotice, &HealthFinding::severity), finding);
  };
  addBeforeNotices(diagnoseBackups(status.config, std::time(nullptr)));
  addBeforeNotices(diagnoseSchedules(mount, status.config, std::time(nullptr)));
  addBeforeNotices(clocks ? clocks(report.survey)
                          : diagnoseClocks(readClocks(mount, report.survey)));
  for (auto& notice : diagnoseKeys(mount, status)) report.findings.push_back(std::move(notice));
  return report;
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
          {"findings", findingsJson(report.findings)}};
}

}  // namespace trainfs::tfs
