// Runs `tfs backup run --due` for each class of a policy, and `tfs backup prove --due`, while this
// manager is active. Each has a process of its own, so that a long one delays no other.
#pragma once

#include <string>
#include <thread>

#include "manager/core/counters.h"
#include "manager/core/stop_signal.h"

namespace trainfs::manager {

// What is wrong with the file, or an empty string.
std::string checkBackupPolicy(const std::string& file);

class BackupSchedule {
 public:
  struct Options {
    std::string policyFile;  // empty: there are no backups
    std::string keyFile;
  };
  BackupSchedule(Options options, const Counters& counters, const StopSignal& stop);
  // Call it after the stop signal. Running backups are killed; the next ones reuse their data.
  void finish();

 private:
  void run() const;

  const Options options_;
  const Counters& counters_;
  const StopSignal& stop_;
  std::thread thread_;
};

}  // namespace trainfs::manager
