// The checks of `tfs doctor` for disks, the network, memory, the MDS and FUSE.
#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <set>

#include "admin/cluster/chains.h"
#include "admin/cluster/file_systems.h"
#include "admin/output/table.h"
#include "tfs/doctor/examination.h"

namespace trainfs::tfs {
namespace {

using namespace activity;

constexpr uint64_t kRequestsMin = 3;
constexpr double kOutlierFactor = 5, kOutlierUs = 4000, kSlowUs = 20'000;
// Below this many requests in flight, latency costs a job too little to matter.
constexpr double kConcurrencyMin = 0.3;

double medianOf(std::vector<double> values) {
  std::ranges::sort(values);
  return values.empty() ? 0 : values[(values.size() - 1) / 2];
}

uint64_t serviceTime(const Usage& usage) {
  return usage[kServerTime] + usage[kDiskTime];
}

double perRequest(const Usage& usage, uint64_t time) {
  return ratio(time, usage[kOstRequests]);
}

// So that OSTs with large requests can be compared with those that have small ones.
double perUnit(const Usage& usage, uint64_t time) {
  return ratio(time, std::max(usage[kOstRequests], usage[kOstBytes] / (256 * kKiB)));
}

std::string latencySplit(const Usage& usage) {
  return fmt::format("its requests spend {} on the wire, {} in the server and {} on the disk",
                     formatLatency(perRequest(usage, usage[kWireTime])),
                     formatLatency(perRequest(usage, usage[kServerTime])),
                     formatLatency(perRequest(usage, usage[kDiskTime])));
}

std::string diskEvidence(const HostLoad& load) {
  if (!load.diskBusy) return "its directory is not on a block device that reports its load";
  return fmt::format("its disk is {} busy, moves {} and takes {} per request",
                     formatPercent(*load.diskBusy),
                     formatByteRate(load.diskBytesPerSecond.value_or(0)),
                     formatLatency(load.diskLatencyUs.value_or(0)));
}

const ObservedServer& serverOf(const Examination& exam, uint32_t ost) {
  static const ObservedServer kUnknown;
  const auto found = exam.seen.osts.find(ost);
  return found == exam.seen.osts.end() ? kUnknown : found->second;
}

// ---- OSTs ----

// The medians of the other OSTs in the same pools that have requests. Other pools may have slower
// disks.
struct Peers {
  size_t count = 0;
  double service = 0, wire = 0;  // by perUnit()
  double latency = 0, bytes = 0;
};

class PeerGroups {
 public:
  explicit PeerGroups(const Examination& exam) {
    for (const auto& pool : exam.status.config.pools)
      for (const uint32_t ost : pool.osts) poolsOf_[ost] += pool.name + ",";
    for (const auto& ost : exam.seen.change.osts)
      if (ost.usage[kOstRequests] >= kRequestsMin) groups_[poolsOf_[ost.index]].push_back(&ost);
  }

  Peers of(uint32_t index) {
    std::vector<double> service, wire, latency, bytes;
    for (const activity::OstUse* ost : groups_[poolsOf_[index]]) {
      if (ost->index == index) continue;
      const Usage& usage = ost->usage;
      service.push_back(perUnit(usage, serviceTime(usage)));
      wire.push_back(perUnit(usage, usage[kWireTime]));
      latency.push_back(perRequest(usage, serviceTime(usage) + usage[kWireTime]));
      bytes.push_back(static_cast<double>(usage[kOstBytes]));
    }
    return {service.size(), medianOf(service), medianOf(wire), medianOf(latency), medianOf(bytes)};
  }

 private:
  std::map<uint32_t, std::string> poolsOf_;
  std::map<std::string, std::vector<const activity::OstUse*>> groups_;
};

bool isStalled(const Examination& exam, const ObservedServer& server) {
  const auto mdt = exam.seen.mdts.find(0);
  const double usual =
      mdt == exam.seen.mdts.end() ? 0 : mdt->second.load.processStalled.value_or(0);
  return server.timedOut || server.load.processStalled.value_or(0) >= std::max(0.2, 4 * usual);
}

void checkOst(Examination& exam, const activity::OstUse& ost, const Peers& peers) {
  const Usage& usage = ost.usage;
  const ObservedServer& server = serverOf(exam, ost.index);
  const uint64_t service = serviceTime(usage), wire = usage[kWireTime];
  const auto matters = [&](uint64_t time, double leastUs) {
    return perRequest(usage, time) >= leastUs && exam.seen.concurrency(time) >= kConcurrencyMin;
  };
  // An OST that does far more than the others is busy, not slow.
  const bool isComparable =
      peers.count != 0 && static_cast<double>(usage[kOstBytes]) < 4 * peers.bytes;
  const auto isOutlier = [&](uint64_t time, double usual) {
    return isComparable && matters(time, kOutlierUs) &&
           perUnit(usage, time) >= kOutlierFactor * usual;
  };
  const std::string name = exam.ostName(ost.index), node = exam.nodeOfOst(ost.index);
  DoctorFinding finding{
      {Rank::kSlowOst, "disks", "ost_slow", "disk"}, name, {}, {latencySplit(usage)}, {},
      exam.seen.concurrency(service + wire)};
  finding.summary = fmt::format("{} is slow: a request takes {}", name,
                                formatLatency(perRequest(usage, service + wire)));
  if (peers.count != 0)
    finding.summary += ", against " + formatLatency(peers.latency) + " on other OSTs";
  const auto drain =
      fmt::format("to move its data away: tfs ost drain {} {}", ost.index, exam.place);
  if (isStalled(exam, server) && matters(service + wire, kOutlierUs)) {
    finding.bottleneck = server.load.memoryStalled >= 0.1 ? "memory" : "cpu";
    finding.evidence.push_back(
        server.timedOut ? "its server did not send its statistics within 500 ms"
                        : "its server process did not run for " +
                              formatPercent(*server.load.processStalled) + " of the time");
    finding.remedy = fmt::format(
        "on {}, look for CPU limits, swapping and stopped processes: top; {}", node, drain);
  } else if (isOutlier(service, peers.service) || (matters(service, kSlowUs) && service >= wire)) {
    finding.evidence.push_back(diskEvidence(server.load));
    finding.remedy =
        fmt::format("on {}, check the disk: iostat -x 1, smartctl -a, dmesg; {}", node, drain);
    if (!isOutlier(service, peers.service) && peers.count != 0) {
      finding.rank = Rank::kResource;
      finding.kind = "disk_busy";
      finding.summary = fmt::format("{} is at the limit of its disk: a request takes {}", name,
                                    formatLatency(perRequest(usage, service + wire)));
      finding.remedy =
          "cache on the clients (mount option cache_dir), add OSTs, or limit the largest job: tfs "
          "top; tfs qos set --job NAME --bytes RATE";
    }
  } else if (isOutlier(wire, peers.wire) && server.load.saturatedLink() == nullptr) {
    finding.check = finding.bottleneck = "network";
    finding.evidence.emplace_back(
        "the time is lost on the way, so the link to its node is slow or saturated");
    finding.remedy = fmt::format(
        "on {}, check the link: ip -s link, ethtool, tc -s qdisc, and its switch port", node);
  } else {
    return;
  }
  exam.findings.push_back(std::move(finding));
}

void checkOsts(Examination& exam) {
  PeerGroups groups(exam);
  for (const auto& ost : exam.seen.change.osts)
    if (ost.usage[kOstRequests] >= kRequestsMin &&
        exam.seen.concurrency(ost.usage.microseconds()) >= kConcurrencyMin)
      checkOst(exam, ost, groups.of(ost.index));
  double busiest = -1;
  for (const auto& [index, server] : exam.seen.osts) {
    busiest = std::max(busiest, server.load.diskBusy.value_or(-1));
    const auto name = exam.ostName(index);
    if (server.timedOut && std::ranges::count(exam.findings, name, &DoctorFinding::target) == 0)
      exam.findings.push_back(
          {{Rank::kSlowOst, "disks", "ost_slow", "cpu"},
           name,
           name + " does not respond in time",
           {"its server did not send its statistics within 500 ms, three times"},
           "on " + exam.nodeOfOst(index) +
               ", look for CPU limits, swapping and stopped processes: top"});
  }
  const Usage& all = exam.seen.change.total;
  std::string detail =
      all[kOstRequests] == 0
          ? "no requests to OSTs"
          : "OSTs take " + formatLatency(perRequest(all, serviceTime(all))) + " per request";
  if (busiest >= 0) detail += "; the busiest disk is " + formatPercent(busiest) + " busy";
  exam.checks.push_back({"disks", detail});
}

// ---- the network ----

bool waitsForWire(const Examination& exam, const Usage& usage, double leastUs) {
  return usage[kWireTime] >= 2 * serviceTime(usage) &&
         perRequest(usage, usage[kWireTime]) >= leastUs &&
         exam.seen.concurrency(usage[kWireTime]) >= kConcurrencyMin;
}

void checkLink(Examination& exam, const std::string& node, const Usage& usage, const HostLoad& load,
               const char* remedy) {
  const LinkLoad* link = load.saturatedLink();
  if (link == nullptr || !waitsForWire(exam, usage, 1000)) return;
  exam.findings.push_back(
      {{Rank::kSaturatedLink, "network", "link_saturated", "network"},
       node,
       fmt::format("the network link {} of {} is saturated", link->name, node),
       {link->describe(), latencySplit(usage)},
       link->isShaped
           ? fmt::format("on {}, review the rate limit: tc -s qdisc show; or {}", node, remedy)
           : remedy,
       exam.seen.concurrency(usage[kWireTime])});
}

// The time on the wire also grows when either end lacks the CPU to empty its sockets.
void checkPath(Examination& exam, const ObservedMount& mount, bool serversHaveCpu) {
  const Usage& usage = mount.usage;
  const auto queueing = std::ranges::find_if(mount.load.links, &LinkLoad::isQueueing);
  const bool hasCpu = serversHaveCpu && mount.load.cpuBusy.value_or(1) < kCpuBusy &&
                      mount.load.processCpus.value_or(1) < 0.5;
  if (!waitsForWire(exam, usage, 2000) || (!hasCpu && queueing == mount.load.links.end())) return;
  const bool isBulk = usage[kOstBytes] >= usage[kOstRequests] * 64 * kKiB;
  DoctorFinding finding{
      {Rank::kSlowNetwork, "network", isBulk ? "link_saturated" : "network_slow", "network"},
      mount.name,
      fmt::format("the network between {} and the OSTs is {} at {}", mount.node,
                  isBulk ? "saturated or slow" : "slow",
                  formatByteRate(exam.seen.perSecond(usage[kOstBytes]))),
      {latencySplit(usage), hasCpu ? "neither end is short of CPU time" : queueing->describe()},
      "measure the path with iperf3 and ping, and check the switches' uplinks; to read less over "
      "it, use the mount option cache_dir",
      exam.seen.concurrency(usage[kWireTime])};
  exam.findings.push_back(std::move(finding));
}

void checkNetwork(Examination& exam) {
  const Observation& seen = exam.seen;
  const size_t earlier = exam.findings.size();
  std::map<std::string, std::pair<Usage, const HostLoad*>> servers, clients;  // by node
  bool serversHaveCpu = true;
  for (const auto& ost : seen.change.osts) {
    const HostLoad& load = serverOf(exam, ost.index).load;
    auto& node = servers[exam.nodeOfOst(ost.index)];
    node.first += ost.usage;
    node.second = &load;
    serversHaveCpu &= ost.usage[kOstRequests] == 0 || load.cpuBusy.value_or(0) < kCpuBusy;
  }
  for (const auto& mount : seen.mounts) {
    auto& node = clients[mount.node];
    node.first += mount.usage;
    if (node.second == nullptr || !mount.load.links.empty()) node.second = &mount.load;
  }
  for (const auto& [name, node] : servers)
    checkLink(exam, name, node.first, *node.second,
              "spread busy files over more nodes (tfs top --by file; tfs migrate -c -1 FILE), or "
              "add an interface (trainfs-oss --advertise)");
  for (const auto& [name, node] : clients)
    if (!servers.contains(name) || servers[name].second->saturatedLink() == nullptr)
      checkLink(exam, name, node.first, *node.second,
                "cache on that node's disk (mount option cache_dir), or run jobs near their data "
                "(tfs locate)");
  const bool isExplained =
      exam.findings.size() != earlier ||
      std::ranges::count(exam.findings, Rank::kSlowOst, &DoctorFinding::rank) != 0;
  if (!isExplained)
    for (const auto& mount : seen.mounts) checkPath(exam, mount, serversHaveCpu);
  const Usage& all = seen.change.total;
  exam.checks.push_back(
      {"network", all[kOstRequests] == 0
                      ? "no requests to OSTs"
                      : fmt::format("{} to and from OSTs, {} per request on the wire",
                                    formatByteRate(seen.perSecond(all[kOstBytes])),
                                    formatLatency(perRequest(all, all[kWireTime])))});
}

// ---- memory, the MDS and FUSE ----

void checkMemory(Examination& exam) {
  std::set<std::string> nodes;
  double worst = -1;
  const auto check = [&](const std::string& node, const HostLoad& load) {
    worst = std::max(worst, load.memoryStalled.value_or(-1));
    if (load.memoryStalled.value_or(0) < 0.1 || !nodes.insert(node).second) return;
    exam.findings.push_back(
        {{Rank::kResource, "memory", "memory_pressure", "memory"},
         node,
         node + " is short of memory",
         {fmt::format("processes wait for memory {} of the time; {} of it is available",
                      formatPercent(*load.memoryStalled),
                      formatPercent(load.memoryAvailable.value_or(0)))},
         "on that node, find what uses it: ps -eo rss,cmd --sort -rss; on a client, use fewer "
         "loader workers or: mount -o remount,memory_cache=10% MOUNTPOINT",
         *load.memoryStalled});
  };
  for (const auto& [index, server] : exam.seen.osts) check(exam.nodeOfOst(index), server.load);
  for (const auto& [index, server] : exam.seen.mdts)
    check("the leader of " + targetLabel(exam.status.fsname, "MDT", index), server.load);
  for (const auto& mount : exam.seen.mounts) check(mount.node, mount.load);
  exam.checks.push_back({"memory",
                         worst < 0
                             ? "no node reports memory pressure (it needs the boot option psi=1)"
                             : "the highest memory pressure is " + formatPercent(worst),
                         worst >= 0});
}

void checkMds(Examination& exam) {
  const Observation& seen = exam.seen;
  const Usage& all = seen.change.total;
  const auto latency =
      fmt::format("{} requests/s, {} each", formatCount(seen.perSecond(all[kMdsRequests])),
                  formatLatency(ratio(all[kMdsTime], all[kMdsRequests])));
  double busiest = 0;
  for (const auto& [index, server] : seen.mdts) {
    const auto name = targetLabel(exam.status.fsname, "MDT", index);
    const auto log = server.stats.timers.find("storage.log");
    const TimerFigures flushes = log == server.stats.timers.end() ? TimerFigures() : log->second;
    const double flushUs = ratio(flushes.nanoseconds, flushes.count) / 1000;
    busiest = std::max(busiest, server.load.loopBusy.value_or(0));
    if (server.load.loopBusy >= 0.85) {
      exam.findings.push_back(
          {{Rank::kResource, "metadata", "mds_busy", "mds"},
           name,
           name + " is out of CPU time",
           {"its event loop is " + formatPercent(*server.load.loopBusy) + " busy",
            "the mounts send " + latency},
           "limit the busiest job (tfs top --sort ops; tfs qos set --job NAME --ops RATE), or "
           "spread directories over more MDTs (tfs mkdir -i)"});
    } else if (flushUs >= kSlowUs &&
               seen.concurrency(flushes.nanoseconds / 1000) >= kConcurrencyMin) {
      exam.findings.push_back(
          {{Rank::kResource, "metadata", "mdt_disk_slow", "mds"},
           name,
           fmt::format("the log of {} is slow: a flush takes {}", name, formatLatency(flushUs)),
           {diskEvidence(server.load)},
           "put the MDT on an SSD of its own; meanwhile let another replica lead: tfs mds "
           "transfer " +
               exam.place});
    }
  }
  exam.checks.push_back(
      {"metadata", fmt::format("{}; the busiest MDT is {} busy", latency, formatPercent(busiest))});
}

// Many threads that wait for a client which does not wait for servers.
void checkFuse(Examination& exam) {
  const Observation& seen = exam.seen;
  double most = 0;
  for (const auto& mount : seen.mounts) {
    const Usage& usage = mount.usage;
    const double rate = seen.perSecond(usage.requests());
    most = std::max(most, rate);
    const uint64_t away =
        usage[kMdsTime] + usage[kWireTime] + serviceTime(usage) + usage[kThrottledTime];
    if (rate < 100'000 || mount.load.processCpus.value_or(0) < 3 || 3 * away > usage.microseconds())
      continue;
    exam.findings.push_back(
        {{Rank::kResource, "fuse", "fuse_bound", "fuse"},
         mount.name,
         fmt::format("{} is limited by the number of FUSE requests", mount.name),
         {fmt::format("it serves {} requests/s with {:.1f} CPUs, and hardly waits for servers",
                      formatCount(rate), *mount.load.processCpus)},
         "read in larger pieces or from fewer, larger files; or mount with -o uring=auto (Linux "
         "6.14)",
         rate});
  }
  exam.checks.push_back(
      {"fuse", fmt::format("the busiest mount serves {} requests/s", formatCount(most))});
}

}  // namespace

void checkResources(Examination& exam) {
  checkOsts(exam);
  checkNetwork(exam);
  checkMemory(exam);
  checkMds(exam);
  checkFuse(exam);
}

}  // namespace trainfs::tfs
