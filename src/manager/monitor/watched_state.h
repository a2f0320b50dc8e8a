// What the manager has last seen of the file system. Thread-safe; no call waits for a server.
#pragma once

#include <chrono>
#include <deque>
#include <memory>
#include <mutex>
#include <optional>

#include "admin/health/health_report.h"
#include "admin/reports/top_rows.h"
#include "protocol/manager_status.h"

namespace trainfs::manager {

using WallClock = std::chrono::system_clock;

struct HealthSnapshot {
  WallClock::time_point at;
  tfs::HealthReport report;
  std::optional<ManagerStatus> managers;  // empty: MDT0 did not reply
};

struct LoadPoint {
  std::chrono::steady_clock::time_point at;
  // Per second, and mean latencies in microseconds. NaN: unknown, or there were no requests.
  double readBytes = 0, writtenBytes = 0;
  double readLatency = 0, writeLatency = 0, metadataLatency = 0;
};

struct LoadSnapshot {
  std::string error;  // why there is no table
  tfs::TopTable jobs;
};

class WatchedState {
 public:
  static constexpr std::chrono::hours kHistory{1};
  static constexpr size_t kJobsMax = 10;

  // Each pointer is null until its first check has ended.
  struct View {
    std::shared_ptr<const HealthSnapshot> health;
    std::shared_ptr<const LoadSnapshot> load;
    std::deque<LoadPoint> history;
  };

  void setHealth(HealthSnapshot health);
  void setLoad(LoadSnapshot load, std::chrono::steady_clock::time_point now);
  View view() const;

 private:
  mutable std::mutex mutex_;
  View view_;
};

}  // namespace trainfs::manager
