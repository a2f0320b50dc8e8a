// What an MDT does for trainfs-manager. MDT0 also chooses the active manager, and stores its jobs
// and its reports. See manager.capnp and docs/design/manager.md. Owned by the MDS event loop.
#pragma once

#include <kj/async.h>

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "mds/base/condition.h"
#include "mds/maintenance/policy/policy_parts.h"
#include "mds/state/settings/cluster_config.h"
#include "protocol/manager_status.h"

namespace trainfs::mds {

inline constexpr kj::Duration kManagerLease = 10 * kj::SECONDS;

class ManagerService {
 public:
  explicit ManagerService(const PolicyParts& parts);

  struct Claim {
    const void* connection = nullptr;  // identifies the caller until disconnected()
    uint64_t id = 0;
    std::string name;
    bool wasActive = false;
    uint64_t configVersion = 0;
    kj::Duration wait = 0 * kj::SECONDS;
    std::vector<Activity> activities;
    RebalanceJob progress;
  };
  // Returns whether the caller has the lease.
  kj::Promise<bool> lead(Claim claim);
  void disconnected(const void* connection);
  ManagerStatus status() const;

  // `wanted` has the pool, the threshold and `automatic`.
  kj::Promise<Refusal> startRebalance(RebalanceJob wanted);
  kj::Promise<Refusal> endRebalance(RebalanceJob outcome);

  kj::Promise<bool> awaitGarbage();
  kj::Promise<void> awaitSpace();

 private:
  struct Manager {
    uint64_t id = 0;
    std::string name;
    kj::TimePoint leaseUntil = kj::origin<kj::TimePoint>();  // a standby is listed until then
  };

  bool grant(const Claim& claim);
  const Manager* active() const;
  bool supportsMoves() const;
  RebalanceJob jobOf(const ClusterConfig& config) const;

  PolicyParts parts_;
  const kj::TimePoint started_;
  std::map<const void*, Manager> managers_;  // at most one for each connection of root
  const void* holder_ = nullptr;
  std::vector<Activity> activities_;
  RebalanceJob progress_;  // outlives the manager that has reported it
  Condition released_;
};

}  // namespace trainfs::mds
