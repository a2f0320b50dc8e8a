#include "tfs/doctor/examination.h"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <array>
#include <map>
#include <tuple>

#include "admin/cluster/chains.h"
#include "admin/cluster/file_systems.h"
#include "admin/health/clock_health.h"
#include "admin/output/plain_text.h"

namespace trainfs::tfs {
namespace {

void checkHealth(Examination& exam) {
  for (const auto& each : exam.seen.health) {
    if (each.kind == kClockSkewKind) continue;  // checkClocks() is stricter, and covers mounts
    exam.findings.push_back({{each.severity == Severity::kNotice ? Rank::kAdvice : Rank::kHealth,
                              "health", each.kind, ""},
                             each.target,
                             each.cause,
                             {each.effect},
                             each.remedy,
                             static_cast<double>(each.severity)});
  }
  const auto up = std::ranges::count_if(exam.status.osts, &TargetStatus::active);
  exam.checks.push_back(
      {"health", exam.status.error.empty()
                     ? fmt::format("{} of {} OSTs are up", up, exam.status.osts.size())
                     : "MDT0000 does not respond"});
  for (const auto& each : exam.seen.uncheckedHealth)
    exam.checks.back().gaps.push_back(each.check + ": " + each.reason);
}

using CheckNames = std::initializer_list<const char*>;

void skipChecks(Examination& exam, CheckNames names, const std::string& reason) {
  for (const char* name : names) {
    std::erase_if(exam.checks, [name](const DoctorCheck& check) { return check.name == name; });
    exam.checks.push_back({name, reason, false});
  }
}

void addGap(Examination& exam, CheckNames names, const std::string& gap) {
  for (auto& check : exam.checks)
    if (check.wasRun && std::ranges::count(names, check.name) != 0) check.gaps.push_back(gap);
}

void noteUnreadServers(Examination& exam, const char* kind,
                       const std::map<uint32_t, ObservedServer>& servers, CheckNames names) {
  std::vector<std::string> unread;
  for (const auto& [index, server] : servers) {
    const auto* ost = kind[0] == 'O' ? findOst(exam.status, index) : nullptr;
    if (!server.whyUnread.empty() && (ost == nullptr || !isLost(exam.status, *ost)))
      unread.push_back(
          fmt::format("{} ({})", targetLabel(exam.status.fsname, kind, index), server.whyUnread));
  }
  if (!unread.empty()) addGap(exam, names, "no statistics from " + listSome(unread));
}

// A check that had nothing to look at finds nothing, which must not count as a good result.
void noteGaps(Examination& exam) {
  const Observation& seen = exam.seen;
  if (seen.error != 0) {
    skipChecks(
        exam,
        {"load", "disks", "network", "memory", "metadata", "fuse", "access", "striping", "cache"},
        seen.whyNoLoad);
    addGap(exam, {"clocks"}, "the OSSs and the mounts: " + seen.whyNoLoad);
    addGap(exam, {"failover"}, "the manager: " + seen.whyNoLoad);
  } else if (seen.mounts.empty()) {
    skipChecks(exam, {"fuse", "access", "striping", "cache", "kernel"}, "no mount has reported");
    addGap(exam, {"disks", "network"}, "latencies: no mount has reported");
    addGap(exam, {"clocks"}, "the clients: no mount has reported");
  } else if (seen.mounts.size() < exam.status.sessionCount) {
    addGap(exam, {"kernel", "clocks"},
           fmt::format("{} of {} clients are idle or stopped, and have not reported",
                       exam.status.sessionCount - seen.mounts.size(), exam.status.sessionCount));
  }
  if (!exam.status.error.empty())
    skipChecks(exam,
               {"balance", "placement", "failover", "write-behind", "trash", "clocks", "kernel"},
               seen.whyNoLoad);
  if (seen.survey.isOnlyThroughMount)
    addGap(exam, {"failover", "clocks"}, "the MDSs: this command cannot connect to them");
  noteUnreadServers(exam, "OST", seen.osts, {"disks", "network", "memory", "clocks"});
  noteUnreadServers(exam, "MDT", seen.mdts, {"metadata", "memory"});
  if (!seen.whyNoManagerStatus.empty())
    addGap(exam, {"failover"}, "the manager: " + seen.whyNoManagerStatus);
}

// A fault that a thousand nodes share must not fill the screen.
void keepFirstOfEachKind(std::vector<DoctorFinding>& findings) {
  std::map<std::string, size_t> counts;
  for (const auto& finding : findings) ++counts[finding.kind];
  std::map<std::string, size_t> seen;
  std::vector<DoctorFinding> kept;
  for (auto& finding : findings) {
    const size_t number = ++seen[finding.kind], all = counts[finding.kind];
    if (number == Examination::kFindingsPerKindMax && all > number)
      finding.evidence.push_back(
          fmt::format("{} more findings of this kind are not listed", all - number));
    if (number <= Examination::kFindingsPerKindMax) kept.push_back(std::move(finding));
  }
  findings = std::move(kept);
}

}  // namespace

Examination::Examination(const Observation& seen)
    : seen(seen), status(seen.survey.status), place(shellWord(seen.mount.place())) {}

std::string Examination::ostName(uint32_t index) const {
  return targetLabel(status.fsname, "OST", index);
}

std::string Examination::nodeOfOst(uint32_t index) const {
  const auto* ost = findOst(status, index);
  return ost == nullptr ? "its node" : ost->nodeName();
}

std::vector<Unchecked> Examination::unchecked() const {
  std::vector<Unchecked> all;
  for (const auto& check : checks) {
    if (!check.wasRun) all.push_back({check.name, check.detail});
    for (const auto& gap : check.gaps) all.push_back({check.name, gap});
  }
  return all;
}

// Prefetching makes more requests than there are threads, so the parts of the servers are scaled to
// the time that reads and writes took.
Waiting waitingIn(const Observation& seen) {
  using namespace activity;
  const Usage& all = seen.change.total;
  if (seen.error != 0) return {};
  Waiting waiting{seen.concurrency(all[kBlockedTime]), {}};
  if (waiting.threads < 0.05) return waiting;
  const uint64_t unlimited = all.microseconds() - std::min(all.microseconds(), all[kThrottledTime]);
  const uint64_t away = all[kQueueTime] + all[kWireTime] + all[kServerTime] + all[kDiskTime];
  const uint64_t forOsts = std::min({away, all[kReadTime] + all[kWriteTime], unlimited});
  const uint64_t forMds = std::min(all[kMdsTime], unlimited - forOsts);
  const double scale = ratio(forOsts, all[kWireTime] + all[kServerTime] + all[kDiskTime]);
  // Data also waits in a socket whose reader lacks a CPU.
  const auto onWire = std::ranges::max_element(
      seen.mounts, {}, [](const ObservedMount& mount) { return mount.usage[kWireTime]; });
  const bool isShortOfCpu = onWire != seen.mounts.end() && onWire->load.cpuBusy >= kCpuBusy &&
                            onWire->load.saturatedLink() == nullptr;
  const auto time = [](uint64_t microseconds) { return static_cast<double>(microseconds); };
  const uint64_t inKernel = all.requests() * 10;  // a round trip through FUSE, which no latency has
  const std::array<std::pair<double, const char*>, 6> parts = {
      {{scale * time(all[kDiskTime]), "disk"},
       {scale * time(all[kWireTime]), isShortOfCpu ? "cpu" : "network"},
       {scale * time(all[kServerTime]), "oss"},
       {time(forMds), "mds"},
       {time(unlimited - forOsts - forMds + inKernel), "fuse"},
       {time(all[kThrottledTime]), "limits"}}};
  waiting.mostlyFor =
      std::ranges::max_element(parts, {}, [](const auto& part) { return part.first; })->second;
  return waiting;
}

Examination examine(const Observation& seen) {
  Examination exam(seen);
  checkHealth(exam);
  if (seen.error == 0) {
    checkResources(exam);
    checkApplications(exam);
  }
  if (exam.status.error.empty()) checkSetup(exam);
  noteGaps(exam);
  std::ranges::sort(exam.findings, {}, [](const DoctorFinding& finding) {
    return std::tuple(finding.rank, -finding.weight, finding.check, finding.kind, finding.target);
  });
  keepFirstOfEachKind(exam.findings);
  return exam;
}

std::string listSome(const std::vector<std::string>& names) {
  constexpr size_t kListedMax = 4;
  std::string text;
  for (size_t i = 0; i < std::min(names.size(), kListedMax); ++i)
    text += (i == 0 ? "" : ", ") + names[i];
  return names.size() > kListedMax ? fmt::format("{} and {} more", text, names.size() - kListedMax)
                                   : text;
}

}  // namespace trainfs::tfs
