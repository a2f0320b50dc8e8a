// Runs tfs in the background, at most once for each name, and logs its output. Used by one thread
// at a time.
#pragma once

#include <future>
#include <map>
#include <string>
#include <vector>

#include "manager/core/stop_signal.h"

namespace trainfs::manager {

class TfsRuns {
 public:
  // The stop signal kills the processes.
  explicit TfsRuns(const StopSignal& stop) : stop_(stop) {}

  // Does nothing if that name is running. The name begins each line in the log.
  void start(const std::string& name, std::vector<std::string> arguments);
  // Forgets the runs that have ended. True if there was one.
  bool reap();
  bool isRunning(const std::string& name) const { return running_.contains(name); }
  // Waits for all runs.
  void finish() { running_.clear(); }

 private:
  const StopSignal& stop_;
  std::map<std::string, std::future<void>> running_;
};

}  // namespace trainfs::manager
