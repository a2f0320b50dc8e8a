#include "admin/health/replica_health.h"

#include <spdlog/fmt/fmt.h>

#include <algorithm>

namespace trainfs::tfs {

std::optional<HealthFinding> diagnoseReplicaFault(const MdtSurvey& mdt,
                                                  const ReplicaSurvey& replica,
                                                  const std::string& name) {
  const auto finding = [&](const char* kind, const char* effect, const char* remedy) {
    return HealthFinding{Severity::kDegraded, kind, name, replica.condition.detail, effect, remedy};
  };
  const char* untilRepaired =
      mdt.leader() != nullptr
          ? "it repairs itself from the other replicas; check its disk: journalctl -k"
          : "start the replicas that are down; only if their disks are lost, accept the loss on "
            "the best "
            "survivor: trainfs-mds --force-new-cluster DIR; if all are damaged, see DAMAGED "
            "REPLICAS in trainfs-mds(8)";
  switch (replica.condition.fault) {
    case ReplicaFault::kNone:
      break;
    case ReplicaFault::kDamaged:
      if (mdt.replicas.size() > 1)
        return finding("replica_damaged",
                       "it neither votes nor serves until it has copied the store of another "
                       "replica",
                       untilRepaired);
      return finding("replica_damaged", "calls that need the damaged page fail with EIO",
                     "restore the MDT: tfs recover; or accept the page as it is: stop the MDS, "
                     "delete DIR/mdt/data.sums, start it, and run tfs fsck --repair");
    case ReplicaFault::kIncomplete:
      return finding("replica_incomplete",
                     "until it has caught up, it votes only if all replicas are up", untilRepaired);
    case ReplicaFault::kForked:
      return finding(
          "replica_forked",
          "the file system may lack changes that were acknowledged; this replica keeps "
          "them, and neither votes nor serves",
          "to go back to its state, stop all replicas, and run there: trainfs-mds "
          "--force-new-cluster DIR; to give it up: tfs mds remove, mkfs.trainfs "
          "--replica, tfs mds add; without a leader, force the replica whose state you want");
    case ReplicaFault::kDiverged:
      return finding("replicas_differ",
                     "some metadata may be wrong, and tfs fsck --repair changes nothing",
                     "start all replicas, and run tfs fsck; if they still differ, see DAMAGED "
                     "REPLICAS in trainfs-mds(8)");
  }
  return std::nullopt;
}

std::optional<HealthFinding> diagnoseReplicaSpace(const MdtSurvey& mdt,
                                                  const ReplicaSurvey& replica,
                                                  const std::string& name) {
  const ReplicaCondition& condition = replica.condition;
  if (condition.storeBytes == 0 || mdt.replicas.size() == 1) return std::nullopt;
  const auto remedy = "on " + replica.address.host + ", free space or enlarge the disk";
  if (condition.isFull)
    return HealthFinding{Severity::kDegraded,
                         "replica_space",
                         name,
                         "its disk is full, or its store has reached its map size",
                         "it leaves the lead to a replica with space, and can fall behind",
                         remedy};
  const auto* leader = mdt.leader();
  const uint64_t copyBytes =
      std::max(condition.storeBytes, leader != nullptr ? leader->condition.storeBytes : 0);
  if (condition.availableBytes >= copyBytes) return std::nullopt;
  const bool needsCopy = replica.lagEntries != 0 || condition.fault == ReplicaFault::kDamaged;
  return HealthFinding{
      needsCopy ? Severity::kDegraded : Severity::kNotice,
      "replica_space",
      name,
      fmt::format("its disk has {} MiB of free space, but a copy of the store can take {} MiB",
                  condition.availableBytes / kMiB, copyBytes / kMiB + 1),
      "it may be unable to repair itself, or to catch up after a long absence",
      remedy};
}

}  // namespace trainfs::tfs
