#include "admin/health/rebuilds.h"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <cmath>
#include <nlohmann/json.hpp>

#include "admin/cluster/file_systems.h"
#include "admin/cluster/groups.h"
#include "admin/output/durations.h"
#include "admin/output/sizes.h"

namespace trainfs::tfs {
namespace {

constexpr size_t kOstsNamedMax = 12;

}  // namespace

void ChainTally::add(const ClusterStatus& status, const ChainRow& row) {
  ++count;
  for (const auto& copy : copiesIn(status, row)) {
    // Nothing is wrong with the OST of a successor that only waits for enough fragments.
    const bool waits = row.isGroup() && copy.up && marginOf(status, row) < 0 &&
                       isUnfinishedSuccessor(row, *row.find(copy.ost));
    if (!copy.serves && !copy.syncs && !waits) absentOsts.insert(copy.ost);
  }
}

ChainHealth StateTallies::add(const ClusterStatus& status, const ChainRow& row) {
  const ChainHealth health = healthOf(status, row);
  ++total;
  states.at(static_cast<size_t>(health)).add(status, row);
  return health;
}

nlohmann::json StateTallies::json() const {
  nlohmann::json counts = {{"total", total}};
  for (size_t i = 0; i < kChainHealthCount; ++i)
    counts[nameOf(static_cast<ChainHealth>(i))] = states.at(i).count;
  return counts;
}

std::string RebuildProgress::describe() const {
  if (objectsTotal == 0) return "no progress has been reported yet";
  auto text = fmt::format("{} of {} objects ({}%), {} sent", objectsDone, objectsTotal,
                          100 * objectsDone / objectsTotal, formatBytes(bytesSent));
  if (secondsLeft) text += ", about " + formatDuration(*secondsLeft) + " left";
  return text;
}

// Chains that wait for their turn have no rate yet, so the estimate is the longer of two: all work
// at the combined rate, and the slowest chain at its own rate.
RebuildProgress addUpResyncs(const std::vector<ResyncStatus>& resyncs) {
  RebuildProgress progress;
  double objectsPerSecond = 0, slowestSeconds = 0;
  for (const auto& resync : resyncs) {
    const uint64_t total = std::max(resync.objectsTotal, resync.objectsDone);
    progress.objectsDone += resync.objectsDone;
    progress.objectsTotal += total;
    progress.objectsStuck += resync.objectsStuck;
    progress.bytesSent += resync.bytesSent;
    if (resync.objectsDone == 0) continue;
    const double rate = static_cast<double>(resync.objectsDone) / std::max(resync.seconds, 1U);
    objectsPerSecond += rate;
    slowestSeconds =
        std::max(slowestSeconds, static_cast<double>(total - resync.objectsDone) / rate);
  }
  if (objectsPerSecond == 0 || progress.objectsStuck != 0) return progress;
  const auto left = static_cast<double>(progress.objectsTotal - progress.objectsDone);
  progress.secondsLeft =
      static_cast<uint64_t>(std::ceil(std::max(slowestSeconds, left / objectsPerSecond)));
  return progress;
}

RebuildProgress progressOf(const ClusterStatus& status, bool ofGroups) {
  std::vector<ResyncStatus> resyncs;
  for (const auto& resync : status.resyncs)
    if (isParityGroup(resync.chain) == ofGroups) resyncs.push_back(resync);
  return addUpResyncs(resyncs);
}

std::string ostList(const std::set<uint32_t>& osts) {
  std::string text = osts.size() == 1 ? "OST " : "OSTs ";
  size_t named = 0;
  for (const uint32_t ost : osts) {
    if (named == kOstsNamedMax) return text + fmt::format(" and {} more", osts.size() - named);
    text += (named++ == 0 ? "" : ", ") + std::to_string(ost);
  }
  return text;
}

std::string rebuildPlan(const ClusterStatus& status, const ChainTally& rows,
                        const std::string& source) {
  const uint64_t delay = status.config.valueOf(kRebuildAfter, kRebuildAfterDefault);
  std::optional<uint64_t> soonest;
  bool anyDown = false, anyStopped = false;
  for (const uint32_t index : rows.absentOsts) {
    const auto* ost = findOst(status, index);
    if (ost == nullptr || ost->isWritable() || isLost(status, *ost)) continue;
    anyDown = true;
    anyStopped |= ost->diskFault.empty();
    if (isInMaintenance(status, index) || ost->downSeconds >= delay) continue;
    soonest = std::min(soonest.value_or(delay), delay - ost->downSeconds);
  }
  if (!anyDown)
    return "wait for the rebuild; if none starts, add an OST on another node, and see: "
           "tfs chain list " +
           source;
  std::string text = anyStopped ? "start the OSTs that are down" : "repair the failed disks";
  if (soonest) text += "; otherwise a rebuild on other OSTs starts in " + formatDuration(*soonest);
  return text + "; to rebuild at once if a disk is gone for good: tfs ost lost OST " + source;
}

std::string rebuildAdvice(const ClusterStatus& status, const std::string& source) {
  return fmt::format(
      "wait for it: tfs health --wait 1h {0}; to speed it up, raise the limit of {1} MiB/s per "
      "OST: tfs set_param rebuild-rate=RATE {0}",
      source, status.config.valueOf(kRebuildRate, kRebuildRateDefault));
}

}  // namespace trainfs::tfs
