#include "admin/health/backup_health.h"

#include <algorithm>
#include <map>
#include <nlohmann/json.hpp>

#include "admin/output/durations.h"
#include "admin/output/json_text.h"

namespace trainfs::tfs {
namespace {

std::string backupTargetOf(const backup::JobStatus& job) {
  return "backup of " + job.className + " to " + job.destination;
}

std::string backupCommandFor(const std::string& verb, const backup::JobStatus& job) {
  return "tfs backup " + verb + " --class " + job.className + " --destination " + job.destination;
}

HealthFinding lateBackupFinding(const backup::JobStatus& job) {
  const auto command = backupCommandFor("run", job);
  return {.severity = Severity::kDegraded,
          .kind = job.failed != 0 ? "backup_failed" : "backup_overdue",
          .target = backupTargetOf(job),
          .cause = job.failed != 0 ? "it failed at " + utcText(job.failed)
                                   : "it is overdue since " + utcText(job.overdue),
          .effect = job.good == 0 ? "there is no backup yet"
                                  : "the last good one is from " + utcText(job.good),
          .remedy = job.failed != 0
                        ? "see the reason in the manager's log, or run: " + command
                        : "check that trainfs-manager runs with backup-policy, or run: " + command};
}

HealthFinding heldBackupFinding(const backup::JobStatus& job) {
  return {.severity = Severity::kDegraded,
          .kind = "backup_held",
          .target = backupTargetOf(job),
          .cause =
              "a backup had far fewer files than the one before, was partial, or followed a "
              "jump of the clock or a long pause",
          .effect = "earlier backups are held, and do not expire: " + std::to_string(job.held),
          .remedy = "see `tfs backup list`, restore what is missing, then run: " +
                    backupCommandFor("release", job)};
}

HealthFinding unprovenBackupFinding(const backup::JobStatus& job) {
  return {.severity = Severity::kDegraded,
          .kind = "backup_unproven",
          .target = backupTargetOf(job),
          .cause = "the restore of a sample failed at " + utcText(job.proofFailed),
          .effect = job.proved == 0 ? "no proof has succeeded yet"
                                    : "the last proof succeeded at " + utcText(job.proved),
          .remedy =
              "see the reason in the manager's log, or run `tfs backup prove` and "
              "`tfs backup verify`"};
}

HealthFinding foreignBackupFinding(const std::string& destination, uint64_t count) {
  return {.severity = Severity::kNotice,
          .kind = "backup_foreign",
          .target = "backups at " + destination,
          .cause = "backups of another file system, or of an unknown one: " + std::to_string(count),
          .effect = "they never expire",
          .remedy = "restore them with `tfs backup restore --from " + destination +
                    " --to DIR`; to let them expire, run: tfs backup adopt --from " + destination};
}

}  // namespace

std::string utcText(uint64_t seconds) {
  return jsonTime({static_cast<int64_t>(seconds), 0}).substr(0, 19).replace(10, 1, " ") + " UTC";
}

std::vector<HealthFinding> diagnoseBackups(const ClusterConfig& config, uint64_t nowSeconds) {
  std::vector<HealthFinding> findings;
  std::map<std::string, uint64_t> foreign;
  for (const auto& job : backup::statusIn(config)) {
    if (job.failed != 0 || (job.overdue != 0 && nowSeconds > job.overdue))
      findings.push_back(lateBackupFinding(job));
    if (job.held != 0) findings.push_back(heldBackupFinding(job));
    if (job.proofFailed != 0) findings.push_back(unprovenBackupFinding(job));
    if (job.foreign != 0) foreign[job.destination] += job.foreign;
  }
  for (const auto& [destination, count] : foreign)
    findings.push_back(foreignBackupFinding(destination, count));
  return findings;
}

std::string describeBackupAges(const backup::JobStatus& job, uint64_t nowSeconds) {
  const auto ago = [&](uint64_t seconds) -> std::string {
    return seconds == 0 ? "never"
                        : formatDuration(std::max(nowSeconds, seconds) - seconds) + " ago";
  };
  return backupTargetOf(job) + ": last good " + ago(job.good) + ", last proof " + ago(job.proved);
}

nlohmann::json backupAgesJson(const backup::JobStatus& job, uint64_t nowSeconds) {
  auto json = nlohmann::json::object();
  const auto add = [&](const std::string& key, uint64_t seconds) {
    json[key] = json[key + "_age_seconds"] = nullptr;
    if (seconds == 0) return;
    json[key] = jsonTime({static_cast<int64_t>(seconds), 0});
    json[key + "_age_seconds"] = std::max(nowSeconds, seconds) - seconds;
  };
  add("last_good", job.good);
  add("last_proof", job.proved);
  return json;
}

}  // namespace trainfs::tfs
