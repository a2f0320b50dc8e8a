#include "admin/health/replication.h"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <cmath>
#include <nlohmann/json.hpp>

#include "admin/cluster/file_systems.h"
#include "admin/output/counts.h"
#include "admin/output/durations.h"
#include "admin/output/plain_text.h"
#include "admin/output/sizes.h"
#include "striping/rebuild_space.h"

namespace trainfs::tfs {
namespace {

constexpr size_t kOstsNamedMax = 12;

// "OST 3" or "OSTs 0, 3 and 20 more".
std::string ostList(const std::set<uint32_t>& osts) {
  std::string text = osts.size() == 1 ? "OST " : "OSTs ";
  size_t named = 0;
  for (const uint32_t ost : osts) {
    if (named == kOstsNamedMax) return text + fmt::format(" and {} more", osts.size() - named);
    text += (named++ == 0 ? "" : ", ") + std::to_string(ost);
  }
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

class ReplicationDiagnosis {
 public:
  ReplicationDiagnosis(const Mount& mount, const ClusterStatus& status)
      : status_(status),
        summary_(summarizeReplication(status)),
        source_(shellWord(mount.source)),
        path_(mount.point.empty() ? "MOUNTPOINT" : shellWord(mount.point)) {}

  void checkOutages();
  void checkRedundancy();
  void checkObstacles();
  void checkRebuildSpace();
  void checkScrub();

  std::vector<HealthFinding> findings;

 private:
  void add(Severity severity, const char* kind, std::string cause, std::string effect,
           std::string remedy) {
    findings.push_back(
        {severity, kind, status_.fsname, std::move(cause), std::move(effect), std::move(remedy)});
  }
  bool any(ChainHealth health) const { return summary_.of(health).count != 0; }
  std::string causeOf(ChainHealth health, const char* condition) const;
  std::string rebuildPlan(const ChainGroup& group) const;

  const ClusterStatus& status_;
  const ReplicationSummary summary_;
  const std::string source_, path_;
};

std::string ReplicationDiagnosis::causeOf(ChainHealth health, const char* condition) const {
  const auto& group = summary_.of(health);
  auto text = fmt::format("{} of {} chains {}", group.count, summary_.chains, condition);
  if (!group.absentOsts.empty()) text += "; not serving: " + ostList(group.absentOsts);
  return text;
}

std::string ReplicationDiagnosis::rebuildPlan(const ChainGroup& group) const {
  const uint64_t delay = status_.config.valueOf(kRebuildAfter, kRebuildAfterDefault);
  std::optional<uint64_t> soonest;
  bool anyDown = false, anyStopped = false;
  for (const uint32_t index : group.absentOsts) {
    const auto* ost = findOst(status_, index);
    if (ost == nullptr || ost->isWritable() || isLost(status_, *ost)) continue;
    anyDown = true;
    anyStopped |= ost->diskFault.empty();
    if (isInMaintenance(status_, index) || ost->downSeconds >= delay) continue;
    soonest = std::min(soonest.value_or(delay), delay - ost->downSeconds);
  }
  if (!anyDown)
    return "wait for the rebuild; if none starts, add an OST on another node, and see: "
           "tfs chain list " +
           source_;
  std::string text = anyStopped ? "start the OSTs that are down" : "repair the failed disks";
  if (soonest) text += "; otherwise a rebuild on other OSTs starts in " + formatDuration(*soonest);
  return text + "; to rebuild at once if a disk is gone for good: tfs ost lost OST " + source_;
}

void ReplicationDiagnosis::checkOutages() {
  if (any(ChainHealth::kUnavailable)) {
    std::string remedy = "start the OSTs that are down; for details: tfs chain list " + source_;
    if (summary_.needForce != 0)
      remedy += fmt::format(
          "; {} chains have no copy that is known to be complete, and wait until you accept "
          "one: tfs chain force --all {} (after --all, name the OST that has served last)",
          summary_.needForce, source_);
    add(Severity::kUnavailable, "chains_unavailable",
        causeOf(ChainHealth::kUnavailable, "have no serving copy"),
        "reads and writes of their files wait", remedy);
  }
  if (any(ChainHealth::kReadOnly))
    add(Severity::kDegraded, "chains_read_only",
        causeOf(ChainHealth::kReadOnly, "have only one of three copies"),
        "their files can be read, but writes wait until a second copy serves",
        rebuildPlan(summary_.of(ChainHealth::kReadOnly)));
  if (any(ChainHealth::kLost))
    add(Severity::kNotice, "chains_lost",
        causeOf(ChainHealth::kLost, "have all their copies on lost OSTs"),
        "the data of their files is gone",
        "remove or restore the files: tfs find " + path_ + " -type f -lost");
}

void ReplicationDiagnosis::checkRedundancy() {
  if (any(ChainHealth::kDegraded))
    add(Severity::kDegraded, "chains_degraded", causeOf(ChainHealth::kDegraded, "lack a copy"),
        "reads and writes continue with less redundancy",
        rebuildPlan(summary_.of(ChainHealth::kDegraded)));
  // Read-only chains can be catching up too.
  size_t syncing = 0;
  for (const auto& row : status_.chains)
    syncing += std::ranges::any_of(copiesIn(status_, row), &Copy::syncs) ? 1 : 0;
  const auto wait = "wait for it: tfs health --wait 1h " + source_;
  if (syncing != 0) {
    const bool lacking = any(ChainHealth::kRebuilding) || any(ChainHealth::kReadOnly);
    add(lacking ? Severity::kDegraded : Severity::kNotice, "chains_rebuilding",
        fmt::format("{} of {} chains are rebuilding a copy: {}", syncing, summary_.chains,
                    summary_.progress.describe()),
        "the new copies serve when they have caught up",
        fmt::format("{}; to speed it up, raise the limit of {} MiB/s per OST: tfs set_param "
                    "rebuild-rate=RATE {}",
                    wait, status_.config.valueOf(kRebuildRate, kRebuildRateDefault), source_));
  }
  if (any(ChainHealth::kMoving))
    add(Severity::kNotice, "chains_moving", causeOf(ChainHealth::kMoving, "are replacing a member"),
        "none: they have all their copies", wait);
}

void ReplicationDiagnosis::checkObstacles() {
  if (!status_.rebuildHeldBack.empty())
    add(summary_.pending() != 0 ? Severity::kDegraded : Severity::kNotice, "rebuild_held_back",
        "a rebuild is due but does not start: " + status_.rebuildHeldBack,
        "the missing copies are not restored",
        "start the OSTs that are down, end their maintenance, or add OSTs");
  if (summary_.progress.objectsStuck != 0)
    add(Severity::kDegraded, "rebuild_stuck",
        fmt::format("{} objects cannot be read from any serving copy",
                    summary_.progress.objectsStuck),
        "the rebuild of their chains cannot finish",
        std::ranges::all_of(
            status_.osts,
            [&](const TargetStatus& ost) { return ost.isWritable() || isLost(status_, ost); })
            ? "list the corrupt files, and restore them: tfs scrub start --wait " + source_
            : "first bring back the OSTs that are down or have a failed disk: they may have intact "
              "copies");
  const auto& maintenance = status_.config.maintenance;
  if (!maintenance.empty())
    add(Severity::kNotice, "ost_maintenance",
        "in maintenance: " + ostList({maintenance.begin(), maintenance.end()}),
        "while such an OST is down, its copies are not rebuilt on other OSTs",
        "when the work is done: tfs ost maintenance OST off " + source_);
}

void ReplicationDiagnosis::checkRebuildSpace() {
  std::set<uint32_t> full;
  for (const auto& row : status_.chains) {
    if (!row.isWritable()) continue;  // its rebuild may use the reserve
    for (const auto& member : row.members) {
      if (!member.isNew || member.serves() || member.leaving) continue;
      const auto* ost = findOst(status_, member.ost);
      if (ost != nullptr && ost->isWritable() && ost->totalBytes != 0 &&
          !hasSpaceForRebuild(ost->totalBytes, ost->availableBytes))
        full.insert(member.ost);
    }
  }
  if (full.empty()) return;
  add(summary_.pending() != 0 ? Severity::kDegraded : Severity::kNotice, "rebuild_lacks_space",
      "a rebuild waits for free space on " + ostList(full),
      "the missing copies are not restored; the remaining space is reserved for jobs",
      "remove files or add OSTs, and the rebuild continues by itself; see: tfs df -h " + source_);
}

void ReplicationDiagnosis::checkScrub() {
  std::set<uint32_t> osts;
  uint64_t corrupt = 0;
  for (const auto& ost : status_.osts) {
    if (ost.scrub.corrupt == 0 || !ost.diskFault.empty() || isLost(status_, ost)) continue;
    osts.insert(ost.index);
    corrupt += ost.scrub.corrupt;
  }
  if (corrupt == 0) return;
  add(Severity::kDegraded, "objects_corrupt",
      fmt::format("the scrubber could not repair {} on {}", counted(corrupt, "corrupt object"),
                  ostList(osts)),
      "reads of the corrupt blocks fail with EIO, unless another copy is intact",
      fmt::format("list the files: tfs scrub status {0}; if the log of the OSS says that they have "
                  "lost their checksums, see --recompute-checksums in trainfs-oss(8); otherwise "
                  "remove them, also from the trash, or restore them; then check again: "
                  "tfs scrub start --wait {0}",
                  path_));
}

}  // namespace

std::string RebuildProgress::describe() const {
  if (objectsTotal == 0) return "no progress has been reported yet";
  auto text = fmt::format("{} of {} objects ({}%), {} sent", objectsDone, objectsTotal,
                          100 * objectsDone / objectsTotal, formatBytes(bytesSent));
  if (secondsLeft) text += ", about " + formatDuration(*secondsLeft) + " left";
  return text;
}

ReplicationSummary summarizeReplication(const ClusterStatus& status) {
  ReplicationSummary summary{.chains = status.chains.size(),
                             .progress = addUpResyncs(status.resyncs)};
  for (const auto& row : status.chains) {
    const auto health = healthOf(status, row);
    auto& group = summary.groups[static_cast<size_t>(health)];
    ++group.count;
    for (const auto& copy : copiesIn(status, row))
      if (!copy.serves && !copy.syncs) group.absentOsts.insert(copy.ost);
    if (health == ChainHealth::kUnavailable && needsForce(status, row)) ++summary.needForce;
  }
  return summary;
}

std::vector<HealthFinding> diagnoseReplication(const Mount& mount, const ClusterStatus& status) {
  ReplicationDiagnosis diagnosis(mount, status);
  diagnosis.checkOutages();
  diagnosis.checkRedundancy();
  diagnosis.checkObstacles();
  diagnosis.checkRebuildSpace();
  diagnosis.checkScrub();
  return std::move(diagnosis.findings);
}

nlohmann::json replicationJson(const ClusterStatus& status) {
  const auto summary = summarizeReplication(status);
  const auto& progress = summary.progress;
  nlohmann::json chains = {{"total", summary.chains}};
  for (size_t i = 0; i < kChainHealthCount; ++i)
    chains[nameOf(static_cast<ChainHealth>(i))] = summary.groups[i].count;
  return {{"chains", chains},
          {"objects_done", progress.objectsDone},
          {"objects_total", progress.objectsTotal},
          {"objects_stuck", progress.objectsStuck},
          {"bytes_sent", progress.bytesSent},
          {"seconds_left",
           progress.secondsLeft ? nlohmann::json(*progress.secondsLeft) : nlohmann::json()},
          {"held_back", status.rebuildHeldBack},
          {"maintenance", status.config.maintenance}};
}

}  // namespace trainfs::tfs
