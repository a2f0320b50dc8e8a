// One run of all the checks of `tfs health`.
#pragma once

#include <array>
#include <functional>
#include <nlohmann/json_fwd.hpp>
#include <vector>

#include "admin/health/clock_health.h"
#include "admin/health/diagnosis.h"
#include "admin/health/key_health.h"
#include "admin/health/manager_health.h"

namespace trainfs::tfs {

// By Severity.
inline constexpr std::array<const char*, 3> kStateNames = {"healthy", "degraded", "unavailable"};
inline constexpr std::array<const char*, 3> kSeverityNames = {"notice", "degraded", "unavailable"};

struct HealthReport {
  ClusterSurvey survey;
  std::vector<HealthFinding> findings = {};  // the worst first
  std::vector<Unchecked> unchecked = {};

  int state() const { return stateOf(findings); }
};

std::map<uint32_t, std::string> probeOstsInUse(const ClusterStatus& status);

// The checks that send requests of their own. A caller that runs often replaces those that it wants
// to make more rarely.
struct HealthChecks {
  using Check = std::function<CheckResult(const Mount&, const ClusterSurvey&)>;
  std::function<std::map<uint32_t, std::string>(const ClusterStatus&)> probe = probeOstsInUse;
  Check clocks = checkClockSkew, keys = checkKeys, manager = checkManager;
  bool showsPaths = true;  // false if others than administrators may see the findings
};
// It takes a bounded time.
HealthReport examineHealth(const Mount& mount, const HealthChecks& checks = {});

nlohmann::json findingsJson(const std::vector<HealthFinding>& findings);
nlohmann::json uncheckedJson(const std::vector<Unchecked>& unchecked);
nlohmann::json healthJson(const Mount& mount, const HealthReport& report);

}  // namespace trainfs::tfs
