// The rules of `tfs health`: turns what the servers report into findings. Pure, but for the
// choice of the key.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "admin/cluster/survey.h"

namespace trainfs::tfs {

// The values are exit statuses.
enum class Severity { kNotice = 0, kDegraded = 1, kUnavailable = 2 };

struct HealthFinding {
  Severity severity = Severity::kNotice;
  std::string kind;  // a stable name for programs; tfs-health(1) lists them
  std::string target, cause, effect, remedy;
};

// A check, or a part of one, that could not be made.
struct Unchecked {
  std::string check;  // a stable name for programs; tfs-health(1) lists them
  std::string reason;
};
inline constexpr const char* kKeysCheck = "keys";
inline constexpr const char* kManagerCheck = "manager";

struct CheckResult {
  std::vector<HealthFinding> findings = {};
  std::vector<Unchecked> unchecked = {};
  bool hasFailed = false;  // a request did, so that a later attempt may find more
};

// Why this command cannot send the requests of an administrator. Empty: it can. It sends nothing,
// because the MDS would log a refused request as a denial.
std::string whyNoAdminCheck(const Mount& mount, const ClusterSurvey& survey);

// The worst severity as a number, for findings that are sorted by it.
inline int stateOf(const std::vector<HealthFinding>& findings) {
  return findings.empty() ? 0 : static_cast<int>(findings.front().severity);
}

// Returns the worst findings first. `unreachableOsts` is the result of probeOsts(). `mount` is
// named in the commands of the remedies.
std::vector<HealthFinding> diagnose(const Mount& mount, const ClusterSurvey& survey,
                                    const std::map<uint32_t, std::string>& unreachableOsts);

}  // namespace trainfs::tfs
