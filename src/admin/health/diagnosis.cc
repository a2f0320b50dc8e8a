#include "admin/health/diagnosis.h"

#include <spdlog/fmt/fmt.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <set>

#include "admin/cluster/file_systems.h"
#include "admin/cluster/groups.h"
#include "admin/cluster/key_choice.h"
#include "admin/health/replica_health.h"
#include "admin/health/replication.h"
#include "admin/output/plain_text.h"
#include "trainfs/base/disk_fault.h"
#include "trainfs/base/host_port.h"

namespace trainfs::tfs {
namespace {

using enum Severity;

constexpr int kFullPercent = 95;

int usedPercent(uint64_t total, uint64_t free, uint64_t available) {
  const auto used = static_cast<double>(total - std::min(total, free));
  return used == 0 ? 0 : static_cast<int>(100 * used / (used + static_cast<double>(available)));
}

// This process then knows nothing about the replicas.
bool hasNoRoute(const MdtSurvey& mdt) {
  const auto lacksRoute = [](const ReplicaSurvey& replica) {
    return replica.error.find(std::strerror(ENETUNREACH)) != std::string::npos;
  };
  return !mdt.replicas.empty() && std::ranges::all_of(mdt.replicas, lacksRoute);
}

HealthFinding noRouteFinding(const Mount& mount, const ClusterSurvey& survey) {
  const ReplicaSurvey& first = survey.mdts.front().replicas.front();
  const auto attempt = hostPortText(first.address) + ": " + first.error;
  const char* remedy =
      survey.isInNetworkNamespace
          ? "this command runs in a network namespace; run it on the host, or give the container "
            "the host's network"
          : "check the interfaces, routes and firewall of this node: ip address; ip route";
  if (survey.isOnlyThroughMount)
    return {kNotice,
            "no_route",
            mount.fsname,
            "this command cannot connect to any MDS (" + attempt + "), but the mount can",
            "the mount works; commands and programs that connect to the servers fail here",
            remedy};
  return {kUnavailable,
          "no_route",
          mount.fsname,
          "there is no route to any MDS (" + attempt + ")",
          "the file system cannot be used from here; the state of its servers is unknown",
          remedy};
}

// From inside a namespace, servers that run look the same as servers that are down.
void doubtOutage(const ClusterSurvey& survey, std::vector<HealthFinding>& findings) {
  const MdtSurvey& first = survey.mdts.front();
  if (first.upCount() != 0 || first.replicas.empty() || !survey.isInNetworkNamespace) return;
  const char* doubt = isLoopbackHost(first.replicas.front().address.host)
                          ? "has a loopback interface of its own"
                          : "may not reach the servers";
  for (auto& finding : findings)
    if (finding.kind == "no_quorum" || finding.kind == "replica_down")
      finding.remedy = fmt::format(
          "this command runs in a network namespace, which {}, so first repeat it on the MDS's "
          "node; if it fails there too, {}",
          doubt, finding.remedy);
}

class Diagnosis {
 public:
  Diagnosis(const Mount& mount, const ClusterStatus& status)
      : status_(status),
        source_(shellWord(mount.source)),
        place_(shellWord(mount.place())),
        path_(mount.point.empty() ? "MOUNTPOINT" : shellWord(mount.point)) {}

  void checkQuorum(const MdtSurvey& mdt);
  void checkReplica(const MdtSurvey& mdt, const ReplicaSurvey& replica);
  void checkMdt(const TargetStatus& target);
  void checkOst(const TargetStatus& ost, const std::string& whyUnreachable);
  void checkFileSystem(size_t workingOsts);
  void checkAuthentication();

  std::vector<HealthFinding> findings;

 private:
  std::string label(const char* kind, uint32_t index) const {
    return targetLabel(status_.fsname, kind, index);
  }
  void checkConnections(const std::string& name, const TargetStatus& target, const char* effect);

  const ClusterStatus& status_;
  const std::string source_, place_, path_;
  std::set<std::string> refusingServers_;  // all OSTs of an OSS report the same counters
};

void Diagnosis::checkQuorum(const MdtSurvey& mdt) {
  const auto name = label("MDT", mdt.index);
  const char* effect = mdt.index == 0 ? "mounts fail, and calls on existing mounts wait"
                                      : "calls on its directories wait, and clients cache nothing";
  const auto count = fmt::format("{} of {} replicas are up", mdt.upCount(), mdt.replicas.size());
  const bool hasFault = std::ranges::any_of(
      mdt.replicas, [](const auto& each) { return each.condition.fault != ReplicaFault::kNone; });
  if (mdt.leader() == nullptr && hasFault)
    findings.push_back({kUnavailable, mdt.hasQuorum() ? "no_leader" : "no_quorum", name,
                        "too few replicas are up and intact to elect a leader", effect,
                        "follow the remedies for its replicas"});
  else if (mdt.leader() == nullptr && !mdt.hasQuorum())
    findings.push_back(
        {kUnavailable, "no_quorum", name, count + ", and a majority is needed", effect,
         "on each replica that is down: systemctl start trainfs-mds@NAME; only if "
         "their disks are lost, on the survivor: trainfs-mds --force-new-cluster DIR"});
  else if (mdt.leader() == nullptr)
    findings.push_back({kUnavailable, "no_leader", name, count + ", but none is the leader", effect,
                        "after a start they wait up to 30 s for an absent replica; otherwise "
                        "check that the replicas can reach each other, and read their logs: "
                        "journalctl -u 'trainfs-mds@*'"});
  else if (mdt.index == 0 && !status_.error.empty())
    findings.push_back({kUnavailable, "no_leader", name,
                        "the leader does not serve requests: " + status_.error, effect,
                        "read its log: journalctl -u 'trainfs-mds@*'"});
}

void Diagnosis::checkReplica(const MdtSurvey& mdt, const ReplicaSurvey& replica) {
  const auto address = hostPortText(replica.address);
  const auto name = label("MDT", mdt.index) + "@" + address;
  const auto* leader = mdt.leader();
  auto effect = fmt::format("{} of {} replicas are up", mdt.upCount(), mdt.replicas.size());
  if (leader != nullptr && 2 * (mdt.upCount() - 1) <= mdt.replicas.size())
    effect += "; one more failure stops this MDT";
  if (auto space = diagnoseReplicaSpace(mdt, replica, name)) findings.push_back(*std::move(space));
  if (auto fault = diagnoseReplicaFault(mdt, replica, name)) {
    findings.push_back(*std::move(fault));
  } else if (replica.stranger) {
    // Not the mount source: that may lead to the stranger, or to another MDT.
    const auto server = leader == nullptr ? "LEADER" : hostPortText(leader->address);
    findings.push_back(
        {kDegraded, "replica_foreign", name, replica.error, effect,
         fmt::format("unless it is being added: stop it; tfs mds remove {0} {1}; format it with "
                     "--replica and start it; tfs mds add {0} {1}",
                     shellWord(address), shellWord(server + ":/" + status_.fsname))});
  } else if (!replica.error.empty()) {
    findings.push_back({kDegraded, "replica_down", name, replica.error, effect,
                        "on " + replica.address.host + ": systemctl restart trainfs-mds@NAME"});
  } else if (replica.lagEntries != 0) {
    findings.push_back({kDegraded, "replica_lag", name,
                        fmt::format("it is {} log entries behind the leader", replica.lagEntries),
                        "if another replica fails, changes wait until this one has caught up",
                        "if the lag does not shrink, check its disk, its network and its log: "
                        "journalctl -u 'trainfs-mds@*'"});
  }
  if (replica.error.empty() && replica.highestLevel < kFeatureLevelMax)
    findings.push_back(
        {kNotice, "old_program", name,
         fmt::format("its program supports only feature level {}", replica.highestLevel),
         "it blocks tfs upgrade, and reports neither its lag nor refused targets",
         "install the new programs there, then: systemctl restart trainfs-mds@NAME"});
}

void Diagnosis::checkConnections(const std::string& name, const TargetStatus& target,
                                 const char* effect) {
  const auto& connections = target.connections;
  if (!isRefusing(connections) || !refusingServers_.insert(target.address).second) return;
  findings.push_back(
      {kDegraded, "connections_refused", name,
       fmt::format("its server at {} refused a connection {} s ago ({} open, limit {})",
                   target.address, connections.refusedAgoSeconds, connections.open,
                   connections.limit),
       effect, "raise its max-connections or its limit on open files, and restart it"});
}

void Diagnosis::checkMdt(const TargetStatus& target) {
  const auto name = label("MDT", target.index);
  if (!target.active) {
    findings.push_back({kDegraded, "mdt_isolated", name, "it is not in contact with MDT0000",
                        "it gets no new directories, and operations across MDTs can wait",
                        "read its log: journalctl -u 'trainfs-mds@*'"});
    return;
  }
  checkConnections(name, target, "new mounts fail");
  const int used = usedPercent(target.totalBytes, target.freeBytes, target.availableBytes);
  if (used >= kFullPercent)
    findings.push_back({kDegraded, "space_low", name, fmt::format("its disk is {}% full", used),
                        "when it is full, only operations that free space succeed",
                        "enlarge the disk or remove files; watch it with: tfs df -h " + place_});
}

void Diagnosis::checkOst(const TargetStatus& ost, const std::string& whyUnreachable) {
  const auto name = label("OST", ost.index);
  const auto& node = ost.nodeName();
  const auto findFiles = fmt::format("tfs find {} -type f -ost {}", path_, ost.index);
  const auto replace = fmt::format("mkfs.trainfs --ost --replace --index={}", ost.index);
  const bool replicated = !status_.chains.empty();
  if (status_.config.isDraining(ost.index))
    findings.push_back({kNotice, "ost_draining", name, "it is marked as draining",
                        "it gets no new files; moving its files needs a running trainfs-manager",
                        fmt::format("see what is left: tfs ost drain --status {1}; when it is "
                                    "empty: tfs ost remove {0} {1}",
                                    ost.index, source_)});
  if (isLost(status_, ost)) {
    findings.push_back(
        {kNotice, "ost_lost", name, "it has been declared lost",
         hasGroups(status_) ? "reads and writes of data that other OSTs cannot supply fail with EIO"
         : replicated       ? "reads and writes of data that has no other copy fail with EIO"
                      : "reads and writes of its files fail with EIO; new files go to other OSTs",
         fmt::format("remove or restore {}; to use a new disk: {}",
                     replicated ? "such files: tfs find " + path_ + " -type f -lost"
                                : "its files: " + findFiles,
                     replace)});
    return;
  }
  if (ost.diskFault.starts_with(kBlockedByOtherDisk)) {
    findings.push_back(
        {kDegraded, "ost_down", name, ost.diskFault,
         "its own disk works; reads and writes of files without another copy wait",
         fmt::format("on {}, repair the hung disk, or restart the OSS without it", node)});
    return;
  }
  if (!ost.diskFault.empty()) {
    findings.push_back(
        {kDegraded, "disk_failed", name, fmt::format("disk failure on {}: {}", node, ost.diskFault),
         ost.active ? "it gets no new data; files without another copy can be read, but not written"
                    : "it is out of service; reads and writes of files without another copy wait",
         fmt::format(
             "on {}, check the disk: journalctl -k; the OST returns by itself when the disk "
             "works, and replicated or encoded files are rebuilt on other OSTs if it does not; "
             "if the disk is beyond repair: {}tfs ost lost {} {}",
             node,
             ost.active
                 ? fmt::format("tfs ost drain {} {}; when that is done: ", ost.index, source_)
                 : "",
             ost.index, source_)});
    return;
  }
  if (!ost.active) {
    const bool responds = whyUnreachable.empty();
    findings.push_back(
        {kDegraded, "ost_down", name,
         responds ? "its data ports accept connections, but it is not registered with the MDS"
                  : "it is not in contact with the MDS; " + whyUnreachable,
         replicated ? "reads and writes of its files with one copy wait; new files go to other OSTs"
                    : "reads and writes of its files wait; new files go to other OSTs",
         fmt::format("on {}{}; if its disk is gone for good: tfs ost lost {} {}, then format a new "
                     "disk with {}",
                     node,
                     responds ? ", find the reason: journalctl -u 'trainfs-oss@*'"
                              : ": systemctl restart trainfs-oss@NAME",
                     ost.index, source_, replace)});
    return;
  }
  if (!whyUnreachable.empty())
    findings.push_back({kDegraded, "ost_unreachable", name,
                        "this node cannot connect to " + whyUnreachable,
                        "reads and writes of its files wait on this node",
                        (isLoopbackHost(ost.address)
                             ? "its OSS advertises a loopback address, which other nodes and "
                               "network namespaces cannot reach; set its --data-listen and "
                               "--advertise: tfs osts -v "
                             : "check the routes, the firewall and the OSS's --advertise: tfs osts "
                               "-v ") +
                            place_});
  checkConnections(name, ost, "reads and writes of some clients wait");
  const char* effect = "when it is full, writes to its files fail with ENOSPC";
  const int space = usedPercent(ost.totalBytes, ost.freeBytes, ost.availableBytes);
  if (space >= kFullPercent)
    findings.push_back({kDegraded, "space_low", name, fmt::format("its disk is {}% full", space),
                        effect, "run tfs rebalance, or remove some of its files: " + findFiles});
  const int inodes = usedPercent(ost.files, ost.freeFiles, ost.freeFiles);
  if (inodes >= kFullPercent)
    findings.push_back({kDegraded, "inodes_low", name,
                        fmt::format("{}% of its inodes are in use", inodes), effect,
                        "remove some of its files: " + findFiles});
}

void Diagnosis::checkFileSystem(size_t workingOsts) {
  for (const auto& refused : status_.refused)
    findings.push_back({kDegraded, "target_refused", refused.target, refused.describe(),
                        "that copy of the target is not used",
                        "on " + refused.host + ", correct the cause and restart the server"});
  if (workingOsts == 0 && std::ranges::any_of(status_.osts, &TargetStatus::active))
    findings.push_back({kUnavailable, "no_osts", status_.fsname,
                        "OSTs are serving, but this node cannot connect to any of them",
                        "reads and writes of file data wait on this node",
                        "check the routes and firewalls from this node or container to the OSSs: "
                        "tfs osts -v " +
                            place_});
  else if (workingOsts == 0)
    findings.push_back({kUnavailable, "no_osts", status_.fsname,
                        status_.osts.empty() ? "no OST has ever registered" : "no OST is serving",
                        "reads and writes of file data wait",
                        "on each storage node: systemctl start trainfs-oss@NAME"});
  if (status_.featureLevel < kFeatureLevelMax)
    findings.push_back(
        {kNotice, "upgrade_available", status_.fsname,
         fmt::format("it is at feature level {} of {}", status_.featureLevel, kFeatureLevelMax),
         "the features of the higher levels are off",
         "list the programs that are still old: tfs upgrade --status " + source_});
}

void Diagnosis::checkAuthentication() {
  // A server without a valid key looks as if it were down, and its disk must not be given up.
  const bool isAnyOstUp = std::ranges::any_of(status_.osts, &TargetStatus::active);
  for (auto& finding : findings)
    if (status_.authMode == auth::Mode::kRequired &&
        (finding.kind == "ost_down" || (finding.kind == "no_osts" && !isAnyOstUp) ||
         finding.kind == "no_leader" || finding.kind == "no_quorum"))
      finding.remedy =
          "if the server's log says 'access denied', install a valid server key; otherwise " +
          finding.remedy;
  if (status_.authMode == auth::Mode::kOptional)
    findings.push_back(
        {kNotice, "auth_optional", status_.fsname, "authentication is optional",
         "anyone who can reach the servers can still read and change all data without a key",
         fmt::format("list the programs that lack a key: tfs auth status {0}; copy their key files "
                     "to /etc/trainfs; then: tfs auth require {0}",
                     source_)});
  if (status_.authMode != auth::Mode::kOff || !status_.listensBeyondLoopback) return;
  findings.push_back(
      {kNotice, "auth_off", status_.fsname,
       "authentication is off, and the servers listen beyond loopback",
       "anyone who can reach the servers can read and change all data",
       fmt::format("{0}tfs auth enable {1}; copy /etc/trainfs/{2}.server.key to the servers and "
                   "{2}.key to the clients; then: tfs auth require {1}",
                   status_.featureLevel < kLevelKeys ? "tfs upgrade " + source_ + "; " : "",
                   source_, status_.fsname)});
}

}  // namespace

std::string whyNoAdminCheck(const Mount& mount, const ClusterSurvey& survey) {
  if (survey.isOnlyThroughMount) return "this command cannot connect to the servers";
  if (const auto key = ownKey(mount))
    return key->role == auth::Role::kAdmin ? "" : "it needs an admin key";
  if (survey.status.authMode == auth::Mode::kRequired) return "it needs an admin key";
  return geteuid() == 0 ? "" : "it needs root or an admin key";
}

std::vector<HealthFinding> diagnose(const Mount& mount, const ClusterSurvey& survey,
                                    const std::map<uint32_t, std::string>& unreachableOsts) {
  const auto& status = survey.status;
  const auto& first = survey.mdts.front();
  const auto misnamed = std::ranges::find_if(first.replicas, &ReplicaSurvey::otherName);
  if (first.upCount() == 0 && misnamed != first.replicas.end())
    return {{kUnavailable, "wrong_name", mount.source, misnamed->error,
             "this source cannot be mounted", "correct the name after ':/', or the servers"}};
  Diagnosis diagnosis(mount, status);
  const bool isCutOff = survey.isOnlyThroughMount || hasNoRoute(first);
  if (isCutOff) diagnosis.findings.push_back(noRouteFinding(mount, survey));
  for (const auto& point : mount.failedPoints)
    diagnosis.findings.push_back({kDegraded, "mount_failed", point,
                                  "its client has exited or does not respond",
                                  "calls on this mount fail or wait",
                                  fmt::format("if trainfs-client is stopped, send it SIGCONT; "
                                              "otherwise: umount -l {}, and mount again",
                                              shellWord(point))});
  if (survey.isOnlyThroughMount)
    for (const auto& target : status.mdts) diagnosis.checkMdt(target);
  for (const auto& mdt : survey.mdts) {
    if (isCutOff) break;
    diagnosis.checkQuorum(mdt);
    for (const auto& replica : mdt.replicas) diagnosis.checkReplica(mdt, replica);
    const auto target = std::ranges::find(status.mdts, mdt.index, &TargetStatus::index);
    if (target != status.mdts.end() && mdt.leader() != nullptr) diagnosis.checkMdt(*target);
  }
  doubtOutage(survey, diagnosis.findings);
  size_t workingOsts = 0;
  for (const auto& ost : status.osts) {
    const auto unreachable = unreachableOsts.find(ost.index);
    const bool reachable = unreachable == unreachableOsts.end();
    diagnosis.checkOst(ost, reachable ? "" : unreachable->second);
    workingOsts += ost.active && reachable ? 1 : 0;
  }
  if (status.error.empty()) diagnosis.checkFileSystem(workingOsts);
  if (status.error.empty()) diagnosis.checkAuthentication();
  for (auto& finding : diagnoseReplication(mount, status))
    diagnosis.findings.push_back(std::move(finding));
  std::vector<HealthFinding> sorted;
  for (const auto severity : {kUnavailable, kDegraded, kNotice})
    for (const auto& finding : diagnosis.findings)
      if (finding.severity == severity) sorted.push_back(finding);
  return sorted;
}

}  // namespace trainfs::tfs
