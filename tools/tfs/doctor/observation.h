// What `tfs doctor` sees when it watches a file system for a few seconds.
#pragma once

#include <chrono>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "activity/records.h"
#include "admin/cluster/survey.h"
#include "admin/health/diagnosis.h"
#include "protocol/manager_status.h"
#include "tfs/doctor/host_load.h"
#include "tfs/status/stats_text.h"

namespace trainfs::tfs {

struct ObservedServer {
  bool timedOut = false;  // a request for its statistics did
  Stats stats = {};       // the change
  HostLoad load = {};
  int64_t clockAheadMs = 0;    // of MDT0's leader; only for OSTs
  std::string whyUnread = {};  // not empty: the rest is unknown
};

struct ObservedMount {
  std::string name, node;
  activity::Usage usage = {};  // the change
  HostValues facts = {};
  HostLoad load = {};
  bool isLosingMemoryCache = false;  // to the kernel

  uint64_t fact(const char* key) const {
    const auto found = facts.find(key);
    return found == facts.end() ? 0 : found->second;
  }
};

struct Observation {
  Mount mount;
  ClusterSurvey survey = {};
  std::vector<HealthFinding> health = {};
  std::vector<Unchecked> uncheckedHealth = {};
  Layout defaultLayout = {};  // empty without a mount
  // The rest is empty, and `whyNoLoad` says why, if the load could not be observed.
  int error = 0;
  std::string whyNoLoad = {};
  double seconds = 0;
  activity::View change = {};  // its files have the paths to show
  std::vector<ObservedMount> mounts = {};
  std::map<uint32_t, ObservedServer> osts = {}, mdts = {};
  std::optional<ManagerStatus> manager = {};
  std::string whyNoManagerStatus = {};
  // By inode, the busy files that no writable mount of this node shows: their paths from the top of
  // the file system. Empty: the MDS knows none.
  std::map<uint64_t, std::string> filesElsewhere = {};

  double perSecond(uint64_t count) const { return static_cast<double>(count) / seconds; }
  // How many threads or requests that time keeps waiting, on average.
  double concurrency(uint64_t microseconds) const { return perSecond(microseconds) / 1e6; }
};

// Where a command on this node can change the file that has `path` in the file system of `mount`.
// `mount` itself is preferred to the others in `lines`.
std::optional<std::string> writablePath(const Mount& mount, const std::vector<MountLine>& lines,
                                        const std::string& path);

Observation observe(const Mount& mount, std::chrono::seconds duration);

}  // namespace trainfs::tfs
