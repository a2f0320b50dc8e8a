#include "admin/health/health_report.h"

#include <nlohmann/json.hpp>

#include "admin/cluster/file_systems.h"
#include "admin/health/backup_health.h"
#include "admin/health/clock_health.h"
#include "admin/health/key_health.h"
#include "admin/health/replication.h"

#include <algorithm>
#include <ctime>

namespace trainfs::tfs {

HealthReport examineHealth(const Mount& mount, const OstProbe& probe, const ClockCheck& clocks) {
  HealthReport report{.survey = surveyCluster(mount)};
  const auto& status = report.survey.status;
  report.findings =
      diagnose(mount, report.survey, probe ? probe(status) : probeOsts(portsInUse(status)));
  const auto backups = diagnoseBackups(status.config, std::time(nullptr));
  report.findings.insert(
      std::ranges::find(report.findings, Severity::kNotice, &HealthFinding::severity),
      backups.begin(), backups.end());
  for (auto& skew :
       clocks ? clocks(report.survey) : diagnoseClocks(readClocks(mount, report.survey)))
    report.findings.insert(
        std::ranges::find(report.findings, Severity::kNotice, &HealthFinding::severity),
        std::move(skew));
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
  return {{"fsname", mount.fsname},
          {"source", mount.source},
          {"state", kStateNames.at(report.state())},
          {"replication", status.error.empty() ? replicationJson(status) : nlohmann::json()},
          {"authentication", status.error.empty() ? nlohmann::json(auth::modeName(status.authMode))
                                                  : nlohmann::json()},
          {"findings", findingsJson(report.findings)}};
}

}  // namespace trainfs::tfs
