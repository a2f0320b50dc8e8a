// Asks every replica of every MDT about itself. Needs no mount and no leader, and takes a bounded
// time. If the replicas refuse this user, it learns only which are up, and the rest from a mount.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "admin/cluster/cluster.h"
#include "admin/cluster/mounts.h"
#include "protocol/replica_condition.h"
#include "trainfs/protocol/feature_level.h"

namespace trainfs::tfs {

struct ReplicaSurvey {
  HostPort address;
  std::string error;          // why it does not work as a replica; empty if it does
  bool stranger = false;      // it responds, but is not a member of the group that lists it
  bool otherName = false;     // it serves a file system of another name
  uint64_t term = 0;          // in which it leads; 0: it does not
  uint64_t appliedIndex = 0;  // 0: an older program, which does not report it
  uint64_t lagEntries = 0;    // not 0: it lacks entries that the leader had seconds ago
  FeatureLevel highestLevel = 0;
  std::vector<HostPort> members;  // as it knows them; empty if it knows no other
  std::string denial;  // not empty: it is up, but tells nothing about itself without a valid key
  std::optional<int64_t> clockAheadMs = {};  // of this node's, at least
  ReplicaCondition condition = {};
};

struct MdtSurvey {
  uint32_t index = 0;
  std::vector<ReplicaSurvey> replicas;

  const ReplicaSurvey* leader() const;
  size_t upCount() const;
  bool hasQuorum() const { return 2 * upCount() > replicas.size(); }
};

struct ClusterSurvey {
  std::vector<MdtSurvey> mdts;  // only MDT0 if `status` has an error
  ClusterStatus status;
  // This process reaches no replica of MDT0, but the client of the mount does and has given the
  // status. `mdts` then has only MDT0, and says nothing about its replicas.
  bool isOnlyThroughMount = false;
  bool isInNetworkNamespace = false;  // this process: in another one than the node's first
};

// As askCluster(), but gives the other targets a few seconds to find a new leader. After a failover
// they are not in contact with it for a moment, and that is not an outage.
ClusterStatus askSettledStatus(const Mount& mount);

// Gives an election, and a replica that is behind, a few seconds to finish.
ClusterSurvey surveyCluster(const Mount& mount);

}  // namespace trainfs::tfs
