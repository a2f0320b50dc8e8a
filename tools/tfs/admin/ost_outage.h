// The parts of `tfs ost` that judge several OSTs together: maintenance, and what a loss would cost.
#pragma once

#include <string>
#include <vector>

#include "admin/cluster/mounts.h"

namespace trainfs::tfs {

struct OstChoice {
  std::vector<std::string> osts, nodes;  // as on the command line
};

// Both return an exit code. If the MDS refuses to put one OST in maintenance, the others stay as
// they were.
int runMaintenance(const Mount& mount, const OstChoice& choice, bool on);
int previewLoss(const Mount& mount, const OstChoice& choice);

}  // namespace trainfs::tfs
