// tfs ost drain, tfs ost remove: take OSTs out of the file system.
#pragma once

#include <string>
#include <vector>

#include "admin/cluster/mounts.h"

namespace trainfs::tfs {

struct DrainOptions {
  std::vector<std::string> osts;   // as typed
  std::vector<std::string> nodes;  // stand for all their OSTs
  bool cancel = false, noWait = false, status = false, json = false;
};

// Both return the exit code.
int runDrain(const Mount& mount, const DrainOptions& options);
int runRemove(const Mount& mount, const DrainOptions& options);

}  // namespace trainfs::tfs
