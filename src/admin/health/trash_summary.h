// How much the trash holds and how far back it reaches, for `tfs df` and `tfs health`. Pure.
#pragma once

#include <nlohmann/json_fwd.hpp>
#include <string>

#include "admin/cluster/cluster.h"

namespace trainfs::tfs {

// It is on, or still has entries.
bool usesTrash(const ClusterStatus& status);

// One line, without its end.
std::string describeTrashSummary(const ClusterStatus& status);
nlohmann::json trashSummaryJson(const ClusterStatus& status);

}  // namespace trainfs::tfs
