// Finds the trainfs clients of this node, and queries each in a process of its own. A client has
// one device number, and may be visible at many mount points.
#pragma once

#include <sys/types.h>

#include <chrono>
#include <functional>
#include <map>
#include <nlohmann/json_fwd.hpp>
#include <string>
#include <vector>

#include "admin/cluster/mount_attributes.h"
#include "base/mountinfo.h"
#include "tfs/client/isolated_jobs.h"

namespace trainfs::tfs {

struct LocalMount {
  dev_t device = 0;
  std::string source;
  // Where to look for it, in order. The first one names it in the output.
  std::vector<std::string> paths;
};

// One per client. Mount points that show the client's whole tree come before those of its parts.
std::vector<LocalMount> groupMounts(const std::vector<MountLine>& lines);

// A client that has replied.
struct ReachedClient {
  std::string path;  // leads to this client, whatever is mounted or unmounted meanwhile
  std::map<std::string, FeatureLine> features;

  std::string detail(const std::string& feature) const;  // empty if it lacks that feature
  bool lacks(const std::string& feature) const;          // false if it does not know that feature
  bool isOld() const { return !features.contains("restartable"); }
  std::string whyNotRestartable() const;  // empty if it is restartable
  // "same", "replaced" or "missing". Empty if this process cannot see the client's: it is not root,
  // or is in another PID namespace. Blocks if the program's file system does.
  std::string installedProgram() const;
};

// Returns an object with at least the keys of outcomeOf().
using ClientVisit = std::function<nlohmann::json(const ReachedClient&, const JobLimit&)>;

// An object with these two keys. An empty reason becomes null.
nlohmann::json outcomeOf(const char* outcome, const std::string& reason);

// Visits the client of each path once, or all clients if there is no path. Returns an array of the
// visits' results, with the further keys "mounted_on" and "source". A path or a client that cannot
// be reached within `timeout` gets the outcome "not_found", "hidden", "dead", "unresponsive" or
// "failed".
nlohmann::json visitClients(const std::vector<std::string>& paths, std::chrono::seconds timeout,
                            const ClientVisit& visit);

}  // namespace trainfs::tfs
