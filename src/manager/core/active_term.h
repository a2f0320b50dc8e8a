// Everything that exists while the manager is active: the movers, and a thread for each policy.
// The destructor stops them. Belongs to the thread that renews the lease.
#pragma once

#include <atomic>
#include <condition_variable>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "manager/core/counters.h"
#include "manager/core/movers.h"
#include "manager/core/policy.h"

namespace trainfs::manager {

// The name of every manager's client session begins with this.
inline constexpr const char* kSessionPrefix = "trainfs-manager ";

class ActiveTerm {
 public:
  ActiveTerm(Movers::Options movers, ServerDirectory& directory, Counters& counters);
  ~ActiveTerm();
  ActiveTerm(const ActiveTerm&) = delete;
  ActiveTerm& operator=(const ActiveTerm&) = delete;

  // Applies the parameters, and wakes the policies unless only the status of a run has changed.
  void configure(const ClusterConfig& config);
  void start(std::unique_ptr<Policy> policy);

  struct Report {
    std::vector<Activity> activities;
    RebalanceJob rebalance;
    bool isBusy = false;  // it has changed recently, or is likely to change soon
  };
  Report report();

 private:
  class Context;

  void runPolicy(Policy& policy);
  void evictFormerManagers(Cluster& cluster);

  const std::string clientName_;
  ServerDirectory& directory_;
  Counters& counters_;
  StopSignal stop_;
  Movers movers_;
  std::once_flag evicted_;
  std::atomic<uint64_t> configVersion_ = 0;
  std::optional<ClusterConfig> settings_;  // without the version and the status of runs

  std::mutex mutex_;
  std::condition_variable woken_;
  std::map<std::string, std::vector<Activity>> activities_;  // by policy
  RebalanceJob rebalance_;
  Clock::time_point changed_ = Clock::now();
  std::vector<std::thread> threads_;
};

}  // namespace trainfs::manager
