// A policy decides which data moves where. Each runs on a thread of its own while the manager is
// active, at feature level 5 or higher. It is made when the manager becomes active and destroyed
// when that ends. The process can die at any point, so a policy derives its work from the cluster.
#pragma once

#include <cstdint>
#include <memory>
#include <vector>

#include "manager/core/cluster.h"
#include "manager/core/move_queue.h"
#include "manager/core/stop_signal.h"
#include "protocol/manager_status.h"

namespace trainfs::manager {

// Returned by a policy that has nothing to do until the cluster configuration changes.
inline constexpr Milliseconds kUntilConfigChanges = Milliseconds::max();

class PolicyContext {
 public:
  virtual ~PolicyContext() = default;

  virtual Cluster& cluster() = 0;
  virtual MoveQueue& moves() = 0;
  // Raised when the manager stops or loses its lease. Calls of cluster() then throw.
  virtual const StopSignal& stop() const = 0;
  // The newest ClusterConfig::version that the manager has heard of, not counting those that
  // only record how a backup or a schedule went. Sends no request.
  virtual uint64_t configVersion() const = 0;
  // Replaces this policy's part of the manager's status. Cheap; sends no request.
  virtual void report(std::vector<Activity> activities) = 0;
  virtual void report(const RebalanceJob& progress) = 0;
};

class Policy {
 public:
  virtual ~Policy() = default;

  // For logs and metrics.
  virtual const char* name() const = 0;
  // Does some work, for as long as it likes, and returns the time until the next call. A change of
  // the cluster configuration ends that time early. Moves that are pending when this returns or
  // throws are cancelled, so call moves().finish() first. After an exception the manager logs it,
  // drops the connections and calls again within seconds. Store no capability between calls.
  virtual Milliseconds run(PolicyContext& context) = 0;
};

std::unique_ptr<Policy> makeDrainPolicy();
std::unique_ptr<Policy> makeParityPolicy();
std::unique_ptr<Policy> makeRebalancePolicy();
std::unique_ptr<Policy> makeTieringPolicy();

}  // namespace trainfs::manager
