#include "admin/health/backup_health.h"

#include "admin/output/json_text.h"
#include "backup/status.h"

namespace trainfs::tfs {

std::vector<HealthFinding> diagnoseBackups(const ClusterConfig& config, uint64_t nowSeconds) {
  const auto at = [](uint64_t seconds) {
    return jsonTime({static_cast<int64_t>(seconds), 0}).substr(0, 19).replace(10, 1, " ") + " UTC";
  };
  std::vector<HealthFinding> findings;
  for (const auto& job : backup::statusIn(config)) {
    if (job.failed == 0 && (job.overdue == 0 || nowSeconds <= job.overdue)) continue;
    const auto command =
        "tfs backup run --class " + job.className + " --destination " + job.destination;
    findings.push_back(
        {.severity = Severity::kDegraded,
         .kind = job.failed != 0 ? "backup_failed" : "backup_overdue",
         .target = "backup of " + job.className + " to " + job.destination,
         .cause = job.failed != 0 ? "it failed at " + at(job.failed)
                                  : "it is overdue since " + at(job.overdue),
         .effect =
             job.good == 0 ? "there is no backup yet" : "the last good one is from " + at(job.good),
         .remedy = job.failed != 0
                       ? "see the reason in the manager's log, or run: " + command
                       : "check that trainfs-manager runs with backup-policy, or run: " + command});
  }
  return findings;
}

}  // namespace trainfs::tfs
