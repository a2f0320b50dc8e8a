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
    : seen(seen),
      status(seen.survey.status),
      place(shellWord(seen.mount.point.empty() ? seen.mount.source : seen.mount.point)) {}

std::string Examination::ostName(uint32_t index) const {
  return targetLabel(status.fsname, "OST", index);
}

std::string Examination::nodeOfOst(uint32_t index) const {
  const auto* ost = findOst(status, index);
  return ost == nullptr ? "its node" : ost->nodeName();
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
  } else {
    exam.checks.push_back({"load", seen.whyNoLoad, false});
  }
  if (exam.status.error.empty()) checkSetup(exam);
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
