#include "admin/health/manager_health.h"

#include <spdlog/fmt/fmt.h>
#include <spdlog/fmt/ranges.h>

#include "activity/alert_parameters.h"
#include "admin/cluster/groups.h"
#include "admin/output/counts.h"
#include "admin/services/manager_client.h"
#include "backup_formats/snapshot_schedules.h"
#include "backup_formats/status.h"

namespace trainfs::tfs {
namespace {

struct ManagerWork {
  std::vector<std::string> needs, effects;
  Severity severity = Severity::kNotice;

  void add(bool exists, Severity ofThis, const char* need, const char* effect) {
    if (!exists) return;
    needs.emplace_back(need);
    effects.emplace_back(effect);
    severity = std::max(severity, ofThis);
  }
};

// Some work is only a notice: cron can run the backups, a drain of replicated data needs no
// manager, and an automatic rebalance may never be due.
ManagerWork workForManager(const ClusterConfig& config, bool isRebalancing) {
  using enum Severity;
  ManagerWork work;
  work.add(!config.tiers.empty(), kDegraded, "tiers", "no file changes its tier");
  work.add(!backup::schedulesIn(config).empty(), kDegraded, "snapshot schedules",
           "no scheduled snapshot is made");
  work.add(isRebalancing, kDegraded, "a rebalance", "the rebalance does not advance");
  work.add(!backup::statusIn(config).empty(), kNotice, "backups",
           "backups are made only by tfs backup run");
  work.add(!config.draining.empty(), kNotice, "a drain",
           "files with one copy stay on the draining OSTs");
  work.add(config.valueOf(kAutoRebalance, 0) != 0, kNotice, "auto-rebalance",
           "no rebalance starts");
  return work;
}

// Only a notice: the files keep their copies.
CheckResult checkEncodings(const std::string& fsname, const ManagerStatus& manager) {
  const Activity* activity = manager.find(kParityPolicy, "");
  if (activity == nullptr || activity->filesStuck == 0) return {};
  std::string cause = "the manager cannot encode " + counted(activity->filesStuck, "file");
  if (!activity->problems.empty())
    cause += fmt::format(": {}", fmt::join(activity->problems, "; "));
  return {{{.severity = Severity::kNotice,
            .kind = "parity_encoding_stuck",
            .target = fsname,
            .cause = cause,
            .effect = "these files keep their copies, and the manager tries again",
            .remedy = "free space, start the OSTs that are down, or add storage nodes; to keep the "
                      "copies: tfs migrate --parity none FILE"}},
          {}};
}

CheckResult checkWorkOfManager(const Mount& mount, const ClusterSurvey& survey) {
  const ClusterConfig& config = survey.status.config;
  const bool isNeeded = !workForManager(config, false).needs.empty();
  // Only MDT0 can tell whether the stored rebalance is still running.
  if (!isNeeded && config.managerJobs.empty() && !hasGroups(survey.status)) return {};
  if (auto obstacle = whyNoAdminCheck(mount, survey); !obstacle.empty())
    return {{}, {{kManagerCheck, std::move(obstacle)}}};
  const auto* leader = survey.mdts.front().leader();
  const auto reply = askManager(leader == nullptr ? mount : mount.withServers({leader->address}));
  if (reply.error) return {{}, {{kManagerCheck, reply.error.message}}};
  const auto work = workForManager(config, reply.status.rebalance.isRunning());
  if (!reply.status.active.empty()) return checkEncodings(survey.status.fsname, reply.status);
  if (work.needs.empty()) return {};
  if (reply.status.electing)
    return {{}, {{kManagerCheck, "MDT0000 is still waiting for a manager to become active"}}};
  return {{{.severity = work.severity,
            .kind = kNoManagerKind,
            .target = survey.status.fsname,
            .cause = fmt::format("no trainfs-manager is running, but the file system has: {}",
                                 fmt::join(work.needs, ", ")),
            .effect = fmt::format("{}; no alerts are sent", fmt::join(work.effects, "; ")),
            .remedy = "on a node with the admin key: systemctl enable --now trainfs-manager@NAME; "
                      "if one was started, read its log: journalctl -u 'trainfs-manager@*'"}},
          {}};
}

}  // namespace

HealthFinding undeliveredNotice(const std::string& receiver, const std::string& reason) {
  return {
      .severity = Severity::kNotice,
      .kind = kUndeliveredKind,
      .target = receiver,
      .cause = "the last alert to it has failed" +
               (reason.empty() ? "; the manager's log has the reason" : ": " + reason),
      .effect = "problems are not announced there",
      .remedy =
          "check it with trainfs-manager --config=FILE --test-alerts; then restart the manager"};
}

CheckResult checkManager(const Mount& mount, const ClusterSurvey& survey) {
  CheckResult result = checkWorkOfManager(mount, survey);
  for (const auto& parameter : survey.status.config.parameters)
    if (const auto receiver = activity::failingReceiverOf(parameter.name); !receiver.empty())
      result.findings.push_back(undeliveredNotice(receiver, ""));
  return result;
}

}  // namespace trainfs::tfs
