#include "admin/health/replication.h"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <nlohmann/json.hpp>
#include <set>
#include <string>
#include <utility>

#include "admin/cluster/file_systems.h"
#include "admin/cluster/groups.h"
#include "admin/health/chain_diagnosis.h"
#include "admin/output/counts.h"
#include "striping/rebuild_space.h"

namespace trainfs::tfs {
namespace {

class ReplicationDiagnosis : public ChainDiagnosis {
 public:
  ReplicationDiagnosis(const Mount& mount, const ClusterStatus& status)
      : ChainDiagnosis(mount, status, /*ofGroups=*/false), summary_(summarizeReplication(status)) {}

  void checkOutages();
  void checkRedundancy();
  void checkObstacles();
  void checkRebuildSpace();
  void checkScrub();

 private:
  bool any(ChainHealth health) const { return summary_.of(health).count != 0; }
  std::string causeOf(ChainHealth health, const char* condition) const {
    return describe(summary_.of(health), summary_.chains.total, condition);
  }
  // The word for what a rebuild restores.
  std::string parts() const {
    if (summary_.parity.groups.total == 0) return "copies";
    return summary_.chains.total == 0 ? "fragments" : "copies and fragments";
  }

  const ReplicationSummary summary_;
};

void ReplicationDiagnosis::checkOutages() {
  if (any(ChainHealth::kUnavailable)) {
    std::string remedy = "start the OSTs that are down; for details: tfs chain list " + source_;
    const auto isDeclaredLost = [&](const TargetStatus& ost) { return isLost(status_, ost); };
    if (summary_.needForce != 0 && std::ranges::any_of(status_.osts, isDeclaredLost))
      remedy += "; if a lost disk still works, first: tfs ost found OST " + source_;
    if (summary_.needForce != 0)
      remedy += fmt::format(
          "; {} chains have no copy that is known to be complete, and wait until you accept "
          "one: tfs chain force --all {} (after --all, name the OST that has served last); if all "
          "disks of a chain were replaced, then list the files to restore: {}",
          summary_.needForce, source_, findLost());
    add(Severity::kUnavailable, "chains_unavailable",
        causeOf(ChainHealth::kUnavailable, "have no serving copy"),
        "reads and writes of their files wait", remedy);
  }
  if (any(ChainHealth::kReadOnly))
    add(Severity::kDegraded, "chains_read_only",
        causeOf(ChainHealth::kReadOnly, "have only one of three copies"),
        "their files can be read, but writes wait until a second copy serves",
        rebuildPlan(status_, summary_.of(ChainHealth::kReadOnly), source_));
  if (any(ChainHealth::kLost))
    add(Severity::kNotice, "chains_lost",
        causeOf(ChainHealth::kLost, "have all their copies on lost OSTs"),
        "the data of their files is gone", "remove or restore the files: " + findLost());
}

void ReplicationDiagnosis::checkRedundancy() {
  if (any(ChainHealth::kDegraded))
    add(Severity::kDegraded, "chains_degraded", causeOf(ChainHealth::kDegraded, "lack a copy"),
        "reads and writes continue with less redundancy",
        rebuildPlan(status_, summary_.of(ChainHealth::kDegraded), source_));
  // Read-only chains can be catching up too.
  size_t syncing = 0;
  for (const auto& row : status_.chains)
    if (!row.isGroup() && std::ranges::any_of(copiesIn(status_, row), &Copy::syncs)) ++syncing;
  const auto wait = "wait for it: tfs health --wait 1h " + source_;
  if (syncing != 0) {
    const bool lacking = any(ChainHealth::kRebuilding) || any(ChainHealth::kReadOnly);
    add(lacking ? Severity::kDegraded : Severity::kNotice, "chains_rebuilding",
        fmt::format("{} of {} chains are rebuilding a copy: {}", syncing, summary_.chains.total,
                    progress_.describe()),
        "the new copies serve when they have caught up", rebuildAdvice(status_, source_));
  }
  if (any(ChainHealth::kMoving))
    add(Severity::kNotice, "chains_moving", causeOf(ChainHealth::kMoving, "are replacing a member"),
        "none: they have all their copies", wait);
}

void ReplicationDiagnosis::checkObstacles() {
  if (!status_.rebuildHeldBack.empty())
    add(summary_.pending() != 0 ? Severity::kDegraded : Severity::kNotice, "rebuild_held_back",
        "a rebuild is due but does not start: " + status_.rebuildHeldBack,
        "the missing " + parts() + " are not restored",
        "start the OSTs that are down, end their maintenance, or add OSTs");
  if (progress_.objectsStuck != 0)
    add(Severity::kDegraded, "rebuild_stuck",
        fmt::format("{} objects cannot be read from any serving copy", progress_.objectsStuck),
        "the rebuild of their chains cannot finish",
        std::ranges::all_of(
            status_.osts,
            [&](const TargetStatus& ost) { return ost.isWritable() || isLost(status_, ost); })
            ? "see the errors in the logs of the chains' heads; list the corrupt files, and "
              "restore "
              "them: tfs scrub start --wait " +
                  source_
            : "first bring back the OSTs that are down or have a failed disk: they may have intact "
              "copies");
  const auto& maintenance = status_.config.maintenance;
  if (!maintenance.empty())
    add(Severity::kNotice, "ost_maintenance",
        "in maintenance: " + ostList({maintenance.begin(), maintenance.end()}),
        "while such an OST is down, its " + parts() + " are not rebuilt on other OSTs",
        "when the work is done: tfs ost maintenance OST off " + source_);
}

void ReplicationDiagnosis::checkRebuildSpace() {
  std::set<uint32_t> full;
  for (const auto& row : status_.chains) {
    // Such a rebuild may use the reserve.
    if (row.isGroup() ? row.margin() <= 0 : !row.isWritable()) continue;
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
      "the missing " + parts() + " are not restored; the remaining space is reserved for jobs",
      "remove files or add OSTs, and the rebuild continues by itself; an OST's directory set-aside "
      "may hold space too (trainfs-oss(8)); see: tfs df -h " +
          source_);
}

void ReplicationDiagnosis::checkScrub() {
  std::set<uint32_t> osts;
  uint64_t corrupt = 0;
  bool ofFragments = false;
  for (const auto& ost : status_.osts) {
    if (ost.scrub.corrupt == 0 || !ost.diskFault.empty() || isLost(status_, ost)) continue;
    osts.insert(ost.index);
    corrupt += ost.scrub.corrupt;
    ofFragments = ofFragments || mayHaveCorruptFragments(ost);
  }
  if (corrupt == 0) return;
  const std::string lostFiles =
      ofFragments && summary_.parity.groups.total != 0
          ? "; list the files that have lost too many fragments: " + findLost()
          : "";
  add(Severity::kDegraded, "objects_corrupt",
      fmt::format("the scrubber could not repair {} on {}", counted(corrupt, "corrupt object"),
                  ostList(osts)),
      fmt::format("reads of the corrupt blocks fail with EIO, unless {}",
                  summary_.parity.groups.total == 0 ? "another copy is intact"
                                                    : "other OSTs can supply them"),
      fmt::format(
          "list the files: tfs scrub status {0}{1}; for lost files in snapshots: tfs fsck {0}; if "
          "the log of the OSS says that they have lost their checksums, see --recompute-checksums "
          "in trainfs-oss(8); otherwise remove them, also from the trash and with their snapshots, "
          "or restore them; then check again: "
          "tfs scrub start --wait {0}",
          path_, lostFiles));
}

}  // namespace

ReplicationSummary summarizeReplication(const ClusterStatus& status) {
  ReplicationSummary summary{.parity = summarizeParity(status),
                             .progress = addUpResyncs(status.resyncs)};
  for (const auto& row : status.chains) {
    if (row.isGroup()) continue;
    const auto health = summary.chains.add(status, row);
    if (health == ChainHealth::kUnavailable && needsForce(status, row)) ++summary.needForce;
  }
  return summary;
}

std::vector<HealthFinding> diagnoseReplication(const Mount& mount, const ClusterStatus& status) {
  ReplicationDiagnosis diagnosis(mount, status);
  diagnosis.checkOutages();
  diagnosis.checkRedundancy();
  for (auto& finding : diagnoseParity(mount, status))
    diagnosis.findings.push_back(std::move(finding));
  diagnosis.checkObstacles();
  diagnosis.checkRebuildSpace();
  diagnosis.checkScrub();
  return std::move(diagnosis.findings);
}

nlohmann::json replicationJson(const ClusterStatus& status) {
  const auto summary = summarizeReplication(status);
  const auto& progress = summary.progress;
  const auto& margin = summary.parity.leastMargin;
  return {{"chains", summary.chains.json()},
          {"parity_groups", summary.parity.groups.json()},
          {"parity_margin", margin ? nlohmann::json(*margin) : nlohmann::json()},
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
