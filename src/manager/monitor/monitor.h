// Watches the health and the load of the file system, for the web page, the alerts and the metrics.
// Every manager does, also a standby. The main thread owns it.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "manager/core/stop_signal.h"
#include "manager/monitor/alert_receiver.h"

namespace trainfs {
class MetricsPage;
class ProgramOptions;
namespace auth {
class Keyring;
}
}  // namespace trainfs

namespace trainfs::manager {

class Counters;

struct MonitorConfig {
  std::string webListen, webTokenFile;
  AlertConfig alerts;
  uint32_t checkSeconds = 5;

  void declare(ProgramOptions& options);
  // What does not go together, or an empty string.
  std::string check() const;
};

class Monitor {
 public:
  struct Parts {
    std::string source, managerName;
    std::shared_ptr<auth::Keyring> keyring;
    const Counters& counters;
    const StopSignal& stop;
  };
  // Throws std::runtime_error if it cannot start.
  Monitor(const MonitorConfig& config, Parts parts);
  ~Monitor();
  Monitor(const Monitor&) = delete;
  Monitor& operator=(const Monitor&) = delete;

  void start();
  void fillMetrics(MetricsPage& page) const;

  // Call it before the lease is released, so that the next manager repeats no alert.
  void stopAlerts();
  // Call it after the stop signal. False: a check is still waiting for a server. The process must
  // then end without running destructors.
  bool finish();

 private:
  class Impl;
  const std::unique_ptr<Impl> impl_;
};

}  // namespace trainfs::manager
