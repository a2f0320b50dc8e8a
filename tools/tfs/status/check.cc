// tfs check: do the servers answer? Of an OST both: does the MDS hear from it, and can this node
// reach its ports. And can this node's mounts serve a job?
#include <algorithm>
#include <cstdio>
#include <nlohmann/json.hpp>

#include "admin/cluster/file_systems.h"
#include "admin/cluster/key_choice.h"
#include "admin/cluster/survey.h"
#include "admin/output/durations.h"
#include "admin/output/json_text.h"
#include "admin/output/plain_text.h"
#include "tfs/access/sources.h"
#include "tfs/cli/command_line.h"
#include "tfs/client/mount_check.h"
#include "trainfs/base/host_port.h"

namespace trainfs::tfs {
namespace {

constexpr uint64_t kMountCheckSeconds = 30, kMountCheckSecondsMax = 3600;

struct Kinds {
  bool osts = false, mdts = false, mgts = false;
};

bool parseKinds(const std::string& word, Kinds& kinds) {
  bool all = word == "all" || word == "servers";
  kinds.osts = all || word == "osts";
  kinds.mdts = all || word == "mdts" || word == "mds";
  kinds.mgts = all || word == "mgts";
  return kinds.osts || kinds.mdts || kinds.mgts;
}

struct Finding {
  std::string name;
  std::string reason;           // why it is inactive; empty: it is not
  ConnectionStats connections;  // of its server
  std::vector<std::string> problems;  // other than being inactive or refusing
  bool lost = false;                  // inactive for good, which is not a failure

  bool refusing() const { return isRefusing(connections); }
};

std::vector<Finding> examineOsts(const ClusterStatus& status) {
  auto refused = probeOsts(portsInUse(status));
  std::vector<Finding> findings;
  for (const TargetStatus& ost : status.osts) {
    std::string reason = refused[ost.index];
    if (!ost.active) reason = "not in contact with the MDS" + (reason.empty() ? "" : "; " + reason);
    if (!ost.diskFault.empty()) reason = "disk failure: " + ost.diskFault;
    if (isLost(status, ost)) reason = "declared lost";
    findings.push_back({targetLabel(status.fsname, "OST", ost.index) + "-osc", reason,
                        ost.active ? ost.connections : ConnectionStats()});
    findings.back().lost = isLost(status, ost);
  }
  return findings;
}

// A target that was never accepted gets an entry of its own.
void addProblem(std::vector<Finding>& findings, const std::string& name, std::string problem) {
  auto known = std::ranges::find(findings, name, &Finding::name);
  if (known == findings.end())
    findings.push_back({name, std::move(problem)});
  else
    known->problems.push_back(std::move(problem));
}

void checkReplicas(const Mount& mount, std::vector<Finding>& findings) {
  for (const auto& mdt : surveyCluster(mount).mdts) {
    const auto name = targetLabel(mount.fsname, "MDT", mdt.index) + "-mdc";
    auto finding = std::ranges::find(findings, name, &Finding::name);
    if (finding != findings.end() && finding->reason.empty() && mdt.leader() == nullptr)
      finding->reason = "no replica is the leader";
    for (const auto& replica : mdt.replicas) {
      const auto which = "replica " + hostPortText(replica.address);
      if (!replica.error.empty()) addProblem(findings, name, which + ": " + replica.error);
      if (replica.lagEntries != 0) addProblem(findings, name, which + " is behind the leader");
    }
  }
}

std::vector<Finding> examineServers(const Kinds& kinds, const Mount& mount,
                                    const ClusterStatus& status) {
  std::vector<Finding> findings;
  bool reached = status.error.empty();
  if (kinds.osts && reached) findings = examineOsts(status);
  if (kinds.mdts && reached)
    for (const TargetStatus& mdt : status.mdts)
      findings.push_back({targetLabel(status.fsname, "MDT", mdt.index) + "-mdc",
                          mdt.active ? "" : "not in contact with the MDS of MDT0000",
                          mdt.active ? mdt.connections : ConnectionStats()});
  if (kinds.mdts && reached) checkReplicas(mount, findings);
  for (const auto& refused : status.refused) {
    const bool isOst = refused.target.starts_with(status.fsname + "-OST");
    if (isOst ? kinds.osts : kinds.mdts)
      addProblem(findings, refused.target + (isOst ? "-osc" : "-mdc"), refused.describe());
  }
  // The cluster map is MDT0's: without it nothing else is known.
  if (kinds.mdts && !reached)
    findings.push_back({targetLabel(mount.fsname, "MDT", 0) + "-mdc", status.error});
  if (kinds.mgts)
    findings.push_back(
        {"MGC" + (reached ? status.server : mount.source.substr(0, mount.source.find(":/"))),
         status.error});
  return findings;
}

nlohmann::json jsonOf(const std::string& fsname, const Finding& finding) {
  const ConnectionStats& stats = finding.connections;
  nlohmann::json connections;  // null if the server does not report them
  if (stats.limit != 0) {
    connections = {{"open", stats.open}, {"limit", stats.limit}, {"refused", stats.refused}};
    connections["refused_ago_seconds"] =
        stats.refused > 0 ? nlohmann::json(stats.refusedAgoSeconds) : nlohmann::json();
  }
  return {{"fsname", fsname},
          {"name", finding.name},
          {"active", finding.reason.empty()},
          {"lost", finding.lost},
          {"reason", finding.reason},
          {"problems", finding.problems},
          {"refusing", finding.refusing()},
          {"connections", connections}};
}

std::string findingText(const Finding& finding) {
  const ConnectionStats& stats = finding.connections;
  std::string text = finding.reason.empty() ? "active" : "inactive: " + finding.reason;
  for (const auto& problem : finding.problems)
    text += (finding.reason.empty() ? "; degraded: " : "; ") + problem;
  if (stats.refused == 0) return text;
  text += "; its server has refused " + std::to_string(stats.refused) +
          (stats.refused == 1 ? " connection" : " connections") + ", most recently " +
          std::to_string(stats.refusedAgoSeconds) + " s ago";
  if (!finding.refusing()) return text;
  return text + " (" + std::to_string(stats.open) + " open, limit " + std::to_string(stats.limit) +
         "): raise its max-connections or its limit on open files";
}

int reportCheck(const std::string& fsname, const std::vector<Finding>& findings,
                nlohmann::json* all) {
  int result = 0;
  for (const Finding& finding : findings) {
    const bool down = !finding.reason.empty() && !finding.lost;
    if (down || finding.refusing() || !finding.problems.empty()) result = ENOTCONN;
    if (all != nullptr)
      all->push_back(jsonOf(fsname, finding));
    else
      std::printf("%s %s.\n", finding.name.c_str(), printable(findingText(finding)).c_str());
  }
  return result;
}

int failMountCheck(const nlohmann::json& result) {
  return failure(kCheck.name,
                 result["path"].get<std::string>() + ": " + result["reason"].get<std::string>(),
                 result["outcome"] == "unreachable" ? ETIMEDOUT : ENOTCONN);
}

int runMountCheck(std::vector<std::string> paths, std::chrono::seconds timeout, bool json) {
  if (paths.empty()) paths = expectedMountPoints(true);
  const auto results = checkMounts(paths, timeout);
  if (json) printJson(results);
  if (paths.empty()) return failure(kCheck.name, "no trainfs file system is mounted", ENODEV);
  int status = 0;
  for (const auto& result : results) {
    if (result["outcome"] == "ready" && !json)
      std::printf("%s ready.\n", printable(result["path"].get<std::string>()).c_str());
    if (result["outcome"] == "ready") continue;
    // ETIMEDOUT says that nothing but the MDS is at fault.
    if (const int code = failMountCheck(result); status != ENOTCONN) status = code;
  }
  return status;
}

// After the servers have passed. A mount that is hidden, or closed to this user, is no failure here.
int checkMountsToo(std::vector<std::string> paths, std::chrono::seconds timeout) {
  if (paths.empty()) paths = expectedMountPoints(false);
  std::erase_if(paths, isSource);
  int status = 0;
  for (const auto& result : checkMounts(paths, timeout)) {
    const std::string outcome = result["outcome"];
    if (outcome == "ready" || outcome == "failed" || outcome == "not_mounted") continue;
    failMountCheck(result);
    status = ENOTCONN;
  }
  return status;
}

int runCheck(int argc, char** argv) {
  bool json = false;
  uint64_t seconds = kMountCheckSeconds;
  const auto takeTimeout = [&](const std::string& value) -> std::string {
    if (parseDuration(value, seconds) && seconds != 0 && seconds <= kMountCheckSecondsMax) return {};
    return "invalid --timeout '" + value + "': give a duration from 1s to 1h, such as 30s or 5m";
  };
  auto [exitStatus, words] =
      readCommandLine(kCheck, argc, argv, {{"json", 0, json}, {"timeout", 't', takeTimeout}});
  if (exitStatus) return *exitStatus;
  if (words.empty()) return usageError(kCheck.name, "server type must be specified");
  const std::chrono::seconds timeout(seconds);
  if (words[0] == "mount" || words[0] == "mounts")
    return runMountCheck({words.begin() + 1, words.end()}, timeout, json);
  const bool includesMounts = words[0] == "all";
  Kinds kinds;
  if (!parseKinds(words[0], kinds))
    return usageError(kCheck.name,
                      "unknown server type '" + words[0] + "'; use osts, mdts, mgts, mount or all");
  words.erase(words.begin());
  nlohmann::json all = nlohmann::json::array();
  int result =
      forEachFileSystem(kCheck.name, words, [&](const Mount& mount, const ClusterStatus& status) {
        if (isDenial(status.error))
          return failure(kCheck.name, mount.place() + ": cannot check: " + status.error, EPERM);
        int code =
            reportCheck(mount.fsname, examineServers(kinds, mount, status), json ? &all : nullptr);
        bool silent = !status.error.empty() && !kinds.mdts && !kinds.mgts;
        return silent ? unreachable(kCheck.name, mount, status) : code;
      });
  if (json) printJson(all);
  return result == 0 && includesMounts ? checkMountsToo(words, timeout) : result;
}

constexpr const char* kCheckHelp =
    R"(Usage: tfs check [--json] {osts|mdts|mgts|all|servers} [PATH|SOURCE]...
       tfs check [--json] [--timeout DURATION] mount [PATH]...
Checks that the servers of the file system that contains PATH respond (default: all mounted trainfs
file systems). An OST is active if it is in contact with the MDS and its data ports accept
connections from this node. The timeout is 5 seconds for the MDS and 5 for the OSTs. Connections
that a server has refused at its limit are reported too. The exit status is 0 only if all targets
are active, all MDT replicas are up, and no server has recently refused a connection or a target.
An OST that has been declared lost is no failure. 'tfs health' checks more, and says what to do.

'mount' checks instead that this node can serve a job at each PATH (default: all mounts, also those
of /etc/fstab): trainfs is mounted, its client responds, the MDS accepts it, and the directory
exists. It ignores OSTs and waits for an election, so it suits a job prolog. 'all' includes it.

  -t, --timeout DURATION how long the check of the mounts may take (default: 30s)
      --json             print JSON

Examples:
  tfs check all /mnt/trainfs
  tfs check osts
  tfs check mount /mnt/trainfs
)";

}  // namespace

const Command kCheck = {"check", "check that the servers and mounts respond", kCheckHelp, runCheck};

}  // namespace trainfs::tfs
