// The file systems that df, osts, mdts, check and quota work on: those of the paths given, else all
// that are mounted.
#pragma once

#include <algorithm>
#include <functional>
#include <nlohmann/json_fwd.hpp>
#include <string>
#include <vector>

#include "admin/cluster/cluster.h"
#include "admin/mounts/mounts.h"

namespace trainfs::tfs {

// Calls `use` with each file system, once; complains about paths on none. Returns the exit code of
// the first complaint, else the first that `use` returned.
int forEachMount(const char* command, const std::vector<std::string>& paths,
                 const std::function<int(const Mount&)>& use);

// The same; instead of paths one may say what is mounted, HOST[,HOST...]:/FSNAME, also where it is
// not. A file system that is mounted several times is used once.
int forEachSource(const char* command, const std::vector<std::string>& words,
                  const std::function<int(const Mount&)>& use);

// The same for a command that must not act on more than one file system.
int withOneSource(const char* command, const std::vector<std::string>& words,
                  const std::function<int(const Mount&)>& use);

// As forEachMount(), with its status (whose `error` may be set).
int forEachFileSystem(const char* command, const std::vector<std::string>& paths,
                      const std::function<int(const Mount&, const ClusterStatus&)>& use);

// What df, osts and mdts say when no MDS answered.
int unreachable(const char* command, const Mount& mount, const ClusterStatus& status);

// "trainfs-OST0003", as Lustre.
std::string targetLabel(const std::string& fsname, const char* kind, uint32_t index);

// True if the OST has been declared lost, and has not been replaced.
inline bool isLost(const ClusterStatus& status, const TargetStatus& ost) {
  return status.config.isLost(ost.index, ost.uuid);
}

inline bool isInMaintenance(const ClusterStatus& status, uint32_t ost) {
  return std::ranges::binary_search(status.config.maintenance, ost);
}

// The data ports of the OSTs that are not lost. The node of a lost OST may never respond.
std::vector<DataPort> portsInUse(const ClusterStatus& status);

nlohmann::json targetJson(const ClusterStatus& status, const char* kind,
                          const TargetStatus& target);

}  // namespace trainfs::tfs
