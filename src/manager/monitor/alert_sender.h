// Passes each health check to the channels of all receivers, and stores in MDT0000 what they have
// been told. The thread of the checks calls observe() and failures(); fillMetrics() is thread-safe.
#pragma once

#include <memory>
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
  // Throws std::runtime_error if it cannot start.
  AlertSender(const AlertConfig& config, const std::string& fsname, const std::string& manager);

  bool hasReceivers() const { return !channels_.empty(); }
  // It may wait for MDT0000, for a bounded time.
  void observe(const tfs::Mount& mount, const tfs::HealthReport& report, bool isStandby);
  // A notice for each receiver whose last alert has failed.
  Alert::Findings failures() const;
  void fillMetrics(MetricsPage& page) const;
  // The owner's thread.
  void stop();

 private:
  void store(const tfs::Mount& mount, const AlertReceiver& receiver, const AlertRecord& stored,
             const AlertRecord& wanted);

  std::vector<std::unique_ptr<AlertChannel>> channels_;
  AlertFilter filter_;
  bool hasBeenSender_ = false;  // at the last check that reached MDT0000
  AlertFilter::Clock::time_point nextStore_;
  std::string storeFailure_;
};

// Sends a test alert to every receiver, and prints the replies. Returns the exit status.
int sendTestAlerts(const AlertConfig& config, const std::string& fsname,
                   const std::string& manager);

}  // namespace trainfs::manager
