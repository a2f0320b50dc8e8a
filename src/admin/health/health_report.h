// One run of all the checks of `tfs health`.
#pragma once

#include <array>
#include <functional>
#include <nlohmann/json_fwd.hpp>
#include <vector>

#include "admin/health/diagnosis.h"

namespace trainfs::tfs {

// By Severity.
inline constexpr std::array<const char*, 3> kStateNames = {"healthy", "degraded", "unavailable"};
inline constexpr std::array<const char*, 3> kSeverityNames = {"notice", "degraded", "unavailable"};

struct HealthReport {
  ClusterSurvey survey;
  std::vector<HealthFinding> findings = {};  // the worst first

  int state() const { return stateOf(findings); }
};

// It takes a bounded time. `probe` replaces probeOsts() of all OSTs, and `clocks` replaces
// diagnoseClocks() of new readings.
using OstProbe = std::function<std::map<uint32_t, std::string>(const ClusterStatus&)>;
using ClockCheck = std::function<std::vector<HealthFinding>(const ClusterSurvey&)>;
HealthReport examineHealth(const Mount& mount, const OstProbe& probe = nullptr,
                           const ClockCheck& clocks = nullptr);

nlohmann::json findingsJson(const std::vector<HealthFinding>& findings);
nlohmann::json healthJson(const Mount& mount, const HealthReport& report);

}  // namespace trainfs::tfs
