#include "admin/health/clock_health.h"

#include <fmt/format.h>
#include <unistd.h>

#include <chrono>
#include <optional>
#include <set>

#include "admin/cluster/call_leader.h"
#include "admin/cluster/key_choice.h"
#include "process/host_counters.h"
#include "trainfs/base/clock_skew.h"

namespace trainfs::tfs {
namespace {

constexpr std::chrono::hours kDegradingSkew{24};

struct StorageClocks {
  ClockReadings osss;
  std::optional<int64_t> leader;
  std::string error;
};

// One OST for each OSS. The OSTs of an OSS share its address and ports.
std::vector<const TargetStatus*> oneOstPerOss(const ClusterStatus& status) {
  std::map<uint32_t, uint16_t> firstPorts;
  for (const auto& each : status.dataPorts) firstPorts.emplace(each.ost, each.port);
  std::set<std::pair<std::string, uint16_t>> servers;
  std::vector<const TargetStatus*> osts;
  for (const auto& ost : status.osts)
    if (ost.active && servers.emplace(ost.address, firstPorts[ost.index]).second)
      osts.push_back(&ost);
  return osts;
}

// The MDS would log a refused request as a denial.
bool mayReadStatistics(const Mount& mount) {
  const auto key = ownKey(mount);
  return key ? key->role == auth::Role::kAdmin : geteuid() == 0;
}

// Leaves out the servers that do not reply; other rules report those.
StorageClocks readStorageClocks(const Mount& mount, const std::vector<const TargetStatus*>& osts) {
  StorageClocks clocks;
  if (osts.empty() || !mayReadStatistics(mount)) return clocks;
  const auto read = [&](MdsConnection& connection) {
    auto request = connection.mds().statisticsRequest();
    auto indexes = request.initOsts(osts.size());
    for (size_t i = 0; i < osts.size(); ++i) indexes.set(i, osts[i]->index);
    const auto sentAt = std::chrono::system_clock::now();
    const auto reply = connection.call(request);
    const auto repliedAt = std::chrono::system_clock::now();
    if (reply.getError() != 0)
      return Failure(reply.getError(), onlyAdminMay(mount, "read server statistics"));
    const auto replies = reply.getOsts();
    for (size_t i = 0; i < osts.size() && i < replies.size(); ++i) {
      const char* text = replies[i].getText().cStr();
      if (const auto time = findHostValue(text, "clock_ms"))
        clocks.osss[fmt::format("OSS {} (OST{:04x})", osts[i]->address, osts[i]->index)] =
            remoteClockAheadMs(*time, sentAt, repliedAt);
      if (const auto time = findHostValue(text, "mds_clock_ms"))
        clocks.leader = remoteClockAheadMs(*time, sentAt, repliedAt);
    }
    return Failure();
  };
  clocks.error = callLeader(mount, read).message;
  return clocks;
}

int64_t medianWithThisNode(const ClockReadings& readings) {
  std::vector<int64_t> all = {0};
  for (const auto& [name, aheadMs] : readings) all.push_back(aheadMs);
  return medianClock(std::move(all), 0);
}

std::string describeSkew(std::chrono::milliseconds skew) {
  if (skew >= std::chrono::days(2))
    return fmt::format("{} days", std::chrono::round<std::chrono::days>(skew).count());
  return fmt::format("{} s", std::chrono::round<std::chrono::seconds>(skew).count());
}

}  // namespace

CheckResult checkClockSkew(const Mount& mount, const ClusterSurvey& survey) {
  ClockReadings readings;
  const auto osts = oneOstPerOss(survey.status);
  std::string obstacle = whyNoAdminCheck(mount, survey);
  const auto* leader = survey.mdts.empty() ? nullptr : survey.mdts.front().leader();
  if (obstacle.empty() && leader != nullptr && leader->denial.empty()) {
    auto clocks = readStorageClocks(mount.withServers({leader->address}), osts);
    readings = std::move(clocks.osss);
    obstacle = std::move(clocks.error);
  }
  CheckResult result;
  if (const size_t missing = osts.size() - readings.size(); missing != 0)
    result.unchecked.push_back(
        {"clocks", fmt::format("{} of {} OSSs: {}", missing, osts.size(),
                               obstacle.empty() ? "no clock was reported in time" : obstacle)});
  for (const auto& mdt : survey.mdts)
    for (const auto& replica : mdt.replicas)
      if (replica.error.empty() && replica.clockAheadMs)
        readings["MDS " + hostPortText(replica.address)] = *replica.clockAheadMs;
  result.findings = diagnoseClocks(readings);
  return result;
}

std::vector<HealthFinding> diagnoseClocks(const ClockReadings& readings) {
  const int64_t medianMs = medianWithThisNode(readings);
  std::vector<HealthFinding> findings;
  for (const auto& [name, aheadMs] : readings) {
    const auto skew = std::chrono::abs(std::chrono::milliseconds(aheadMs - medianMs));
    if (skew <= kClockTolerance) continue;
    findings.push_back(
        {.severity = skew >= kDegradingSkew ? Severity::kDegraded : Severity::kNotice,
         .kind = kClockSkewKind,
         .target = name,
         .cause = fmt::format("its clock is {} {} the other nodes", describeSkew(skew),
                              aheadMs > medianMs ? "ahead of" : "behind"),
         .effect = "it misjudges when keys expire, and file times can be wrong",
         .remedy = "check NTP on its node: timedatectl; chronyc tracking"});
  }
  return findings;
}

int64_t askClockCorrection(const Mount& mount) {
  constexpr size_t kNodesMax = 5;
  const auto status = askCluster(mount, kStatusOsts);
  auto osts = oneOstPerOss(status);
  std::set<std::string> nodes;
  std::erase_if(osts, [&](const TargetStatus* ost) {
    return nodes.size() == kNodesMax || !nodes.insert(ost->node).second;
  });
  auto [readings, leader, error] = readStorageClocks(mount, osts);
  if (leader) readings["MDS"] = *leader;
  const std::chrono::milliseconds median(medianWithThisNode(readings));
  return std::chrono::abs(median) > kClockTolerance ? median / std::chrono::seconds(1) : 0;
}

}  // namespace trainfs::tfs
