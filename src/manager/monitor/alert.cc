#include "manager/monitor/alert.h"

#include <algorithm>

#include "admin/health/health_report.h"

namespace trainfs::manager {
namespace {

Alert::Findings findingsNotIn(Alert::Findings findings, const Alert::Findings& others) {
  std::set<FindingIdentity> known;
  for (const auto& finding : others) {
    known.insert(identityOf(finding));
    known.insert({finding.severity, finding.kind, ""});
  }
  std::erase_if(findings, [&](const auto& finding) { return known.contains(identityOf(finding)); });
  return findings;
}

}  // namespace

std::string incidentOf(const tfs::HealthFinding& finding) {
  return tfs::kSeverityNames.at(static_cast<size_t>(finding.severity)) + ("." + finding.kind);
}

Alert::Findings Alert::added() const {
  return findingsNotIn(findings, previous);
}

Alert::Findings Alert::resolved() const {
  return findingsNotIn(previous, findings);
}

Incidents Alert::changedIncidents() const {
  Incidents changed;
  for (const auto& finding : added()) changed.insert(incidentOf(finding));
  for (const auto& finding : resolved()) changed.insert(incidentOf(finding));
  return changed;
}

std::map<std::string, Alert::Findings> byIncident(const Alert::Findings& findings) {
  std::map<std::string, Alert::Findings> incidents;
  for (const auto& finding : findings) incidents[incidentOf(finding)].push_back(finding);
  return incidents;
}

void sortWorstFirst(Alert::Findings& findings) {
  Alert::Findings sorted;
  for (const auto severity :
       {tfs::Severity::kUnavailable, tfs::Severity::kDegraded, tfs::Severity::kNotice})
    for (const auto& finding : findings)
      if (finding.severity == severity) sorted.push_back(finding);
  findings = std::move(sorted);
}

}  // namespace trainfs::manager
