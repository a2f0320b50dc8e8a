// The checks of `tfs doctor` that do not depend on the load: balance, placement, readiness for
// failover, clocks and kernels.
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <cstdlib>
#include <set>

#include "admin/cluster/chains.h"
#include "admin/cluster/file_systems.h"
#include "admin/health/manager_health.h"
#include "admin/output/durations.h"
#include "admin/output/sizes.h"
#include "admin/output/table.h"
#include "striping/fill_groups.h"
#include "tfs/doctor/examination.h"
#include "trainfs/base/host_port.h"

namespace trainfs::tfs {
namespace {

constexpr int64_t kClockSkewMsMax = 2000;

void advise(Examination& exam, const char* check, const char* kind, std::string target,
            std::string summary, std::string effect, std::string remedy) {
  exam.findings.push_back({{Rank::kAdvice, check, kind, ""},
                           std::move(target),
                           std::move(summary),
                           {std::move(effect)},
                           std::move(remedy)});
}

void checkBalance(Examination& exam) {
  std::vector<striping::OstFill> active;
  for (const auto& ost : exam.status.osts)
    if (ost.active) active.push_back(striping::OstFill::of(ost.index, ost));
  const auto percent = exam.status.config.valueOf(kRebalanceThreshold, kRebalanceThresholdDefault);
  double widest = 0;
  for (const auto& group : striping::fillGroups(exam.status.config, active)) {
    const auto [least, most] = std::ranges::minmax(group.osts, {}, &striping::OstFill::fill);
    widest = std::max(widest, most.fill() - least.fill());
    const uint64_t bytes = group.leastBytes(static_cast<double>(percent) / 100);
    if (bytes == 0) continue;
    exam.findings.push_back(
        {{Rank::kSetup, "balance", "unbalanced", ""},
         group.pool.empty() ? exam.status.fsname : group.pool,
         group.pool.empty() ? "the OSTs are unevenly filled"
                            : "pool " + group.pool + " is unevenly filled",
         {fmt::format("{} is {} full and {} is {} full; at least {} should move",
                      exam.ostName(most.index), formatPercent(most.fill()),
                      exam.ostName(least.index), formatPercent(least.fill()), formatBytes(bytes))},
         "tfs rebalance " + (group.pool.empty() ? "" : "--pool " + group.pool + " ") + exam.place});
  }
  exam.checks.push_back(
      {"balance",
       fmt::format("the fill of comparable OSTs differs by at most {:.0f} points", 100 * widest)});
}

void checkPlacement(Examination& exam) {
  const ClusterStatus& status = exam.status;
  std::set<std::string> racks;
  std::vector<std::string> unlabelled, inOneRack, onOneNode;
  for (const auto& ost : status.osts) {
    if (ost.rack.empty())
      unlabelled.push_back(exam.ostName(ost.index));
    else
      racks.insert(ost.rack);
  }
  size_t groups = 0;
  for (const auto& chain : status.chains) {
    if (chain.isGroup()) {  // `tfs health` checks their placement
      ++groups;
      continue;
    }
    std::set<std::string> ownRacks, ownNodes;
    for (const auto& copy : copiesIn(status, chain)) {
      ownRacks.insert(copy.rack);
      ownNodes.insert(exam.nodeOfOst(copy.ost));
    }
    if (chain.members.size() < 2) continue;
    const auto name = fmt::format("{:#x}", chain.id.value);
    if (ownNodes.size() == 1)
      onOneNode.push_back(name);
    else if (racks.size() > 1 && ownRacks.size() == 1 && !ownRacks.contains(""))
      inOneRack.push_back(name);
  }
  const auto report = [&](const char* kind, const std::vector<std::string>& chains,
                          const char* domain, const char* remedy) {
    if (chains.empty()) return;
    exam.findings.push_back(
        {{Rank::kSetup, "placement", kind, ""},
         status.fsname,
         fmt::format("{} chains have all their copies in one {}", chains.size(), domain),
         {fmt::format("the loss of that {} takes their data offline: {}", domain,
                      listSome(chains))},
         fmt::format("tfs chain list {}; {}", exam.place, remedy)});
  };
  report("copies_on_one_node", onOneNode, "node",
         "add nodes, then: tfs set_param copies-share-nodes=0");
  report("copies_in_one_rack", inOneRack, "rack",
         "give their pool OSTs in other racks, and drain one member of each: tfs ost drain INDEX");
  if (!racks.empty() && !unlabelled.empty())
    advise(exam, "placement", "rack_unknown", status.fsname,
           "some OSTs have no rack: " + listSome(unlabelled),
           "their copies may share a rack with the others",
           "start their servers with trainfs-oss --rack=NAME");
  exam.checks.push_back(
      {"placement",
       fmt::format("{} replicated chains, {}{} racks", status.chains.size() - groups,
                   groups == 0 ? "" : fmt::format("{} parity groups, ", groups), racks.size())});
}

void checkMdtFailover(Examination& exam, const MdtSurvey& mdt) {
  const auto name = targetLabel(exam.status.fsname, "MDT", mdt.index);
  std::map<std::string, size_t> onHost;
  for (const auto& replica : mdt.replicas) ++onHost[replica.address.host];
  const auto& [host, count] =
      *std::ranges::max_element(onHost, {}, [](const auto& each) { return each.second; });
  if (mdt.replicas.size() < 3)
    advise(exam, "failover", "mdt_not_redundant", name,
           fmt::format("{} has fewer than 3 replicas", name), "the failure of one MDS stops it",
           "format further replicas with mkfs.trainfs --replica, then: tfs mds add HOST " +
               exam.place);
  else if (2 * count >= mdt.replicas.size())
    advise(exam, "failover", "replicas_share_host", name,
           fmt::format("{} replicas of {} run on {}", count, name, host),
           "the failure of that host stops it",
           "add replicas on other hosts (tfs mds add), and remove these (tfs mds remove)");
}

void checkFailover(Examination& exam) {
  const ClusterStatus& status = exam.status;
  for (const auto& mdt : exam.seen.survey.mdts)
    if (!mdt.replicas.empty() && !exam.seen.survey.isOnlyThroughMount) checkMdtFailover(exam, mdt);
  const size_t replicas = exam.seen.survey.mdts.front().replicas.size();
  const Mount& mount = exam.seen.mount;
  if (!mount.point.empty() && replicas > 1 && mountFrom(mount.source).servers.size() == 1)
    advise(exam, "failover", "one_mds_in_source", mount.point,
           "the mount source names only one MDS", "a new mount fails while that one is down",
           "list all replicas in /etc/fstab: mds1,mds2,mds3:/" + status.fsname);
  const uint64_t copies = copiesOfComponent(&status, Component());
  if (copies == 1 && status.chains.empty())
    advise(exam, "failover", "data_not_replicated", status.fsname, "file data has only one copy",
           "while an OST is down, reads of its files wait",
           "for new files: tfs set_param copies=3 " + exam.place);
  if (const auto& manager = exam.seen.manager;
      manager && manager->active.empty() && !manager->electing &&
      std::ranges::count(exam.findings, kNoManagerKind, &DoctorFinding::kind) == 0)
    advise(exam, "failover", kNoManagerKind, status.fsname, "no trainfs-manager is running",
           "there are no alerts, and nothing is drained, rebalanced or tiered",
           "systemctl enable --now trainfs-manager@NAME");
  exam.checks.push_back(
      {"failover",
       fmt::format("replicas of MDT0000: {}; default copies of data: {}", replicas, copies)});
}

// An administrator who has turned the parameter off needs no advice.
void checkWriteBehind(Examination& exam) {
  const auto& status = exam.status;
  const bool isOn = status.config.valueOf(kWriteBehind, 0) != 0;
  const bool isDeclined = status.config.valueOf(kWriteBehind, 1) == 0;
  const bool isKnown = status.error.empty();
  if (isKnown && !isOn && !isDeclined)
    advise(exam, "write-behind", "no_write_behind", status.fsname, "write-behind is off",
           "each small write and each directory operation waits for the servers",
           fmt::format("if a node's crash may lose what was never synced: {}tfs set_param "
                       "write-behind=on {}",
                       status.featureLevel < kLevelWriteBehind ? "tfs upgrade, then " : "",
                       exam.place));
  const char* state = isOn ? "the parameter is on" : "the parameter is off";
  exam.checks.push_back({"write-behind", isKnown ? state : status.error, isKnown});
}

// Likewise.
void checkTrashIsOn(Examination& exam) {
  const auto& status = exam.status;
  const uint64_t seconds = status.config.valueOf(kTrash, 0);
  const bool isDeclined = status.config.valueOf(kTrash, 1) == 0;
  const bool isKnown = status.error.empty();
  if (isKnown && seconds == 0 && !isDeclined)
    advise(exam, "trash", "no_trash", status.fsname, "the trash is off",
           "only a snapshot or a backup can undo a wrong rm",
           fmt::format("{}tfs set_param trash=24h {}",
                       status.featureLevel < kLevelTrash ? "tfs upgrade, then " : "", exam.place));
  const std::string state =
      seconds == 0 ? "the parameter is off" : "entries stay for up to " + formatDuration(seconds);
  exam.checks.push_back({"trash", isKnown ? state : status.error, isKnown});
}

void checkClocks(Examination& exam) {
  std::map<std::string, int64_t> aheadMs;  // of MDT0's leader
  const auto* leader = exam.seen.survey.mdts.front().leader();
  for (const auto& mdt : exam.seen.survey.mdts)
    for (const auto& replica : mdt.replicas)
      if (leader != nullptr && leader->clockAheadMs && replica.clockAheadMs)
        aheadMs["the MDS at " + hostPortText(replica.address)] =
            *replica.clockAheadMs - *leader->clockAheadMs;
  for (const auto& [index, server] : exam.seen.osts)
    if (server.whyUnread.empty())
      aheadMs["the OSS on " + exam.nodeOfOst(index)] = server.clockAheadMs;
  for (const auto& mount : exam.seen.mounts)
    aheadMs["the mount " + mount.name] =
        static_cast<int64_t>(mount.fact("clock_ahead_ms") - mount.fact("clock_behind_ms"));
  double worst = 0;
  for (const auto& [name, ahead] : aheadMs) {
    const double seconds = std::abs(static_cast<double>(ahead)) / 1000;
    worst = std::max(worst, seconds);
    if (seconds * 1000 < kClockSkewMsMax) continue;
    exam.findings.push_back({{Rank::kSetup, "clocks", "clock_skew", ""},
                             name,
                             fmt::format("the clock of {} is {:.1f} s {} the leader of MDT0000",
                                         name, seconds, ahead > 0 ? "ahead of" : "behind"),
                             {"file times come out of order, and keys can expire early"},
                             "on both nodes, check NTP: timedatectl; chronyc tracking",
                             seconds});
  }
  exam.checks.push_back(
      {"clocks", fmt::format("{} clocks differ by at most {:.1f} s", aheadMs.size(), worst)});
}

void checkKernels(Examination& exam) {
  struct Feature {
    const char *fact, *kind, *lack, *effect, *remedy;
  };
  constexpr std::array<Feature, 4> kFeatures = {
      {{"io_uring", "no_io_uring", "cannot use io_uring",
        "their data path uses epoll, which costs more CPU time",
        "`tfs features` there gives the reason; often: sysctl kernel.io_uring_disabled=0"},
       {"fuse.readahead", "readahead_not_set", "cannot set the kernel's read-ahead",
        "the option readahead_kb has only part of its effect",
        "`tfs features` there gives the reason; /sys must be writable"},
       {"fuse.maps_direct_io", "old_kernel", "run a kernel before Linux 6.6",
        "large files cannot bypass the page cache, so they read more slowly",
        "upgrade the kernel when convenient"},
       {"fuse.resend", "no_resend", "run a kernel before Linux 6.10",
        "a crash of the client fails the writes in flight", "upgrade the kernel when convenient"}}};
  for (const auto& feature : kFeatures) {
    std::vector<std::string> lacking;
    for (const auto& mount : exam.seen.mounts)
      if (mount.facts.contains(feature.fact) && mount.fact(feature.fact) == 0)
        lacking.push_back(mount.name);
    if (!lacking.empty())
      advise(exam, "kernel", feature.kind, lacking.front(),
             fmt::format("some mounts {}: {}", feature.lack, listSome(lacking)), feature.effect,
             feature.remedy);
  }
  exam.checks.push_back({"kernel",
                         exam.seen.error != 0
                             ? exam.seen.whyNoLoad
                             : fmt::format("{} of {} clients have reported",
                                           exam.seen.mounts.size(), exam.status.sessionCount),
                         !exam.seen.mounts.empty()});
}

}  // namespace

void checkSetup(Examination& exam) {
  checkBalance(exam);
  checkPlacement(exam);
  checkCodes(exam);
  checkFailover(exam);
  checkWriteBehind(exam);
  checkTrashIsOn(exam);
  checkClocks(exam);
  checkKernels(exam);
}

}  // namespace trainfs::tfs
