// A change of health, as one receiver is to learn of it. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <tuple>
#include <vector>

#include "admin/health/diagnosis.h"

namespace trainfs::manager {

// An incident is all findings of one severity and kind, so the failure of a rack is one. Its name
// is "SEVERITY.KIND".
using Incidents = std::set<std::string>;
std::string incidentOf(const tfs::HealthFinding& finding);

// While MDT0000 is unreachable, nothing can be recorded. So that outage is always this incident.
inline constexpr const char* kOutageKind = "no_leader";
inline constexpr const char* kOutageIncident = "unavailable.no_leader";

// The cause is left out, because it has counts and times that change at every check.
using FindingIdentity = std::tuple<tfs::Severity, std::string, std::string>;
inline FindingIdentity identityOf(const tfs::HealthFinding& finding) {
  return {finding.severity, finding.kind, finding.target};
}

struct Alert {
  using Findings = std::vector<tfs::HealthFinding>;  // the worst first
  // A previous finding without a target stands for an incident that another manager has reported.
  Findings findings = {}, previous = {};
  uint64_t changes = 0;   // since the previous alert
  Findings ended = {};    // lately; only for a receiver that needs alerts again and again
  Incidents unsure = {};  // the receiver may or may not have them open

  Findings added() const;
  Findings resolved() const;
  Incidents changedIncidents() const;
};

std::map<std::string, Alert::Findings> byIncident(const Alert::Findings& findings);
void sortWorstFirst(Alert::Findings& findings);

}  // namespace trainfs::manager
