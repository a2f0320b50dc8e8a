#include "admin/health/parity_health.h"

#include <spdlog/fmt/fmt.h>

#include <algorithm>
#include <set>
#include <string>
#include <utility>

#include "admin/cluster/groups.h"
#include "admin/health/chain_diagnosis.h"
#include "admin/output/counts.h"

namespace trainfs::tfs {
namespace {

class ParityDiagnosis : public ChainDiagnosis {
 public:
  ParityDiagnosis(const Mount& mount, const ClusterStatus& status)
      : ChainDiagnosis(mount, status, /*ofGroups=*/true), summary_(summarizeParity(status)) {}

  void checkOutages();
  void checkMargins();
  void checkRebuilds();
  void checkPlacement();

 private:
  std::string causeOf(const ChainTally& groups, const std::string& condition) const {
    return describe(groups, summary_.groups.total, condition);
  }

  const ParitySummary summary_;
};

void ParityDiagnosis::checkOutages() {
  if (const auto& groups = summary_.groups.of(ChainHealth::kUnavailable); groups.count != 0)
    add(Severity::kUnavailable, "parity_unavailable",
        causeOf(groups, "have too few serving fragments to decode"),
        "reads of their files wait or fail",
        "start the OSTs that are down, and do not replace their disks; for details: tfs chain "
        "list " +
            source_);
  if (const auto& groups = summary_.groups.of(ChainHealth::kLost); groups.count != 0)
    add(Severity::kNotice, "parity_lost",
        causeOf(groups, "have lost more fragments than their parity can replace"),
        "reads of their files fail with EIO",
        fmt::format("if a lost disk still works: tfs ost found OST {}; otherwise list the files to "
                    "restore: {}",
                    source_, findLost()));
  if (summary_.servingRemains != 0)
    add(Severity::kDegraded, "parity_rebuilding_after_loss",
        causeOf({.count = summary_.servingRemains},
                "had too few complete fragments for a rebuild, and serve what is left"),
        "reads of the files that have lost too many fragments fail with EIO",
        "list the files to restore: " + findLost());
}

void ParityDiagnosis::checkMargins() {
  if (const auto& groups = summary_.withoutMargin; groups.count != 0)
    add(Severity::kDegraded, "parity_no_margin", causeOf(groups, "have no margin left"),
        "reads decode the missing fragments, but one more failure or corrupt block makes data "
        "unreadable",
        "stop no other OST; " + rebuildPlan(status_, groups, source_));
  if (const auto& groups = summary_.withMargin; groups.count != 0)
    add(Severity::kDegraded, "parity_degraded", causeOf(groups, "lack a fragment"),
        "reads decode the missing fragments, and these groups take no new files",
        rebuildPlan(status_, groups, source_));
}

void ParityDiagnosis::checkRebuilds() {
  if (summary_.syncing != 0) {
    const bool lacking = summary_.groups.of(ChainHealth::kRebuilding).count != 0;
    add(lacking ? Severity::kDegraded : Severity::kNotice, "parity_rebuilding",
        causeOf({.count = summary_.syncing}, "are rebuilding a fragment: " + progress_.describe()),
        "the new members serve when they have all their fragments",
        rebuildAdvice(status_, source_));
  }
  if (const auto& groups = summary_.groups.of(ChainHealth::kMoving); groups.count != 0)
    add(Severity::kNotice, "parity_moving", causeOf(groups, "are replacing a member"),
        "none: they have all their fragments", "wait for it: tfs health --wait 1h " + source_);
  if (progress_.objectsStuck != 0)
    add(Severity::kDegraded, "parity_rebuild_stuck",
        counted(progress_.objectsStuck, "encoded object") +
            " cannot be decoded from the serving fragments",
        "the rebuild of their groups cannot finish",
        "bring back the OSTs that are down or have a failed disk: they may have intact fragments; "
        "then list the corrupt files: tfs scrub start --wait " +
            source_);
}

void ParityDiagnosis::checkPlacement() {
  const size_t racks = rackCount(status_);
  size_t onOneNode = 0, inOneRack = 0;
  bool racksSuffice = false;
  std::set<uint32_t> nodeOsts, rackOsts;
  for (const auto& row : status_.chains) {
    auto crowding = crowdingOf(status_, row, racks);
    if (!crowding.any() || isBeyondRepair(status_, row)) continue;
    if (!crowding.onOneNode.empty()) ++onOneNode;
    if (!crowding.inOneRack.empty()) {
      ++inOneRack;
      racksSuffice = racksSuffice || racks * codeOf(row.id).parity >= membersOf(row.id);
    }
    nodeOsts.merge(crowding.onOneNode);
    rackOsts.merge(crowding.inOneRack);
  }
  const auto remedy = fmt::format(
      "check the nodes and racks: tfs osts -v {0}; to move the members of an OST, drain it and "
      "then cancel the drain: tfs ost drain OST {0}",
      source_);
  if (onOneNode != 0)
    add(Severity::kDegraded, "parity_shares_node",
        causeOf({.count = onOneNode}, "have several members on one node: " + ostList(nodeOsts)),
        "they survive fewer failures of nodes than their code promises", remedy);
  // With too few racks no placement is better, as while a site labels or adds them.
  if (inOneRack != 0)
    add(racksSuffice ? Severity::kDegraded : Severity::kNotice, "parity_shares_rack",
        causeOf({.count = inOneRack},
                "have more members in one rack than parity fragments: " + ostList(rackOsts)),
        "the failure of that rack makes their files unreadable",
        racksSuffice ? remedy : "spread the storage nodes over at least three racks");
}

}  // namespace

ParitySummary summarizeParity(const ClusterStatus& status) {
  ParitySummary summary;
  for (const auto& row : status.chains) {
    if (!row.isGroup()) continue;
    const ChainHealth health = summary.groups.add(status, row);
    if (health == ChainHealth::kLost) continue;
    const int margin = marginOf(status, row);
    summary.leastMargin = std::min(summary.leastMargin.value_or(margin), margin);
    if (margin == 0)
      summary.withoutMargin.add(status, row);
    else if (health == ChainHealth::kDegraded)
      summary.withMargin.add(status, row);
    if (std::ranges::any_of(copiesIn(status, row), &Copy::syncs)) ++summary.syncing;
    if (servesRemains(row)) ++summary.servingRemains;
  }
  return summary;
}

std::vector<HealthFinding> diagnoseParity(const Mount& mount, const ClusterStatus& status) {
  if (!hasGroups(status)) return {};
  ParityDiagnosis diagnosis(mount, status);
  diagnosis.checkOutages();
  diagnosis.checkMargins();
  diagnosis.checkRebuilds();
  diagnosis.checkPlacement();
  return std::move(diagnosis.findings);
}

}  // namespace trainfs::tfs
