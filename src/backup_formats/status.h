// How each backup last went, as cluster parameters, so that every node can tell. Pure.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "trainfs/protocol/cluster_config.h"

namespace trainfs::backup {

// The times are seconds since 1970, and 0 if there is none.
struct JobStatus {
  std::string className, destination;
  uint64_t good = 0;     // when the last good backup began
  uint64_t failed = 0;   // when the last attempt failed, if none has succeeded since
  uint64_t overdue = 0;  // from when on the next one is late
  // The others need kLevelBackups.
  uint64_t proved = 0;       // when the last proof succeeded
  uint64_t proofFailed = 0;  // when the last proof failed, if none has succeeded since
  uint64_t held = 0;         // the number of backups that wait for `tfs backup release`
  uint64_t foreign = 0;      // the number of backups of other file systems
};

// A failed run is repeated sooner than a good one.
bool isRunDue(const JobStatus& job, uint64_t everySeconds, uint64_t now);
// A partial backup is repeated at growing intervals, because the file may stay unreadable.
bool isDueAfterPartial(const JobStatus& job, uint64_t everySeconds, uint64_t now);

// Of a class or destination.
bool isValidName(const std::string& name);
bool isStatusParameter(const std::string& name);
bool needsLevelBackups(const std::string& name);
// What is wrong with setting it, or an empty string.
std::string checkStatusParameter(const ClusterConfig& config, const std::string& name);

std::vector<JobStatus> statusIn(const ClusterConfig& config);
// An empty status if `jobs` has none.
JobStatus statusOf(const std::vector<JobStatus>& jobs, const std::string& className,
                   const std::string& destination);
// A parameter without a value is to be removed.
std::vector<std::pair<std::string, std::optional<uint64_t>>> parametersOf(const JobStatus& status);

}  // namespace trainfs::backup
