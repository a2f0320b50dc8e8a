// Passes each health check to the channels of all receivers, and stores in MDT0000 what they have
// been told. The thread of the checks calls observe() and failures(); fillMetrics() is thread-safe.
#pragma once

#include <future>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "admin/health/health_report.h"
#include "manager/monitor/alert_channel.h"
#include "manager/monitor/alert_filter.h"

namespace trainfs {
class MetricsPage;
}

namespace trainfs::manager {

class AlertSender {
 public:
  // Parameters by name. One without a value is to be removed.
  using Changes = std::map<std::string, std::optional<uint64_t>>;

  // Throws std::runtime_error if it cannot start.
  AlertSender(const AlertConfig& config, const std::string& fsname, const std::string& manager);

  bool hasReceivers() const { return !channels_.empty(); }
  // It waits for MDT0000 for at most two seconds.
  void observe(const tfs::Mount& mount, const tfs::HealthReport& report, bool isStandby);
  // A notice for each receiver whose last alert has failed.
  Alert::Findings failures() const;
  void fillMetrics(MetricsPage& page) const;
  // Sends no more, and stores what was delivered since the last check. The owner's thread.
  void stop();
  // After the last observe(). False: the destructor would wait for MDT0000.
  bool isIdle(std::chrono::milliseconds wait) const;

 private:
  void store(const tfs::Mount& mount, const ClusterConfig& config, Changes changes);
  bool isOwnRecord(const std::string& name) const;

  struct Check {
    tfs::Mount mount;
    ClusterConfig config;
  };

  std::vector<std::unique_ptr<AlertChannel>> channels_;
  Mutex mutex_;  // held by observe() and stop()
  std::optional<Check> lastAsSender_ GUARDED_BY(mutex_);
  AlertFilter filter_;
  bool hasBeenSender_ = false;  // at the last check that reached MDT0000
  AlertFilter::Clock::time_point nextStore_;
  std::future<std::string> storing_;  // returns why it has failed
  std::string storeFailure_;
};

// Sends a test alert to every receiver, and prints the replies. Returns the exit status.
int sendTestAlerts(const AlertConfig& config, const std::string& fsname,
                   const std::string& manager);

}  // namespace trainfs::manager
