// What `tfs health` and `tfs top` know, as metrics.
#pragma once

#include <string>

#include "manager/monitor/watched_state.h"
#include "trainfs/process/metrics.h"

namespace trainfs::manager {

void fillHealthMetrics(MetricsPage& page, const std::string& fsname,
                       const WatchedState::View& view);

}  // namespace trainfs::manager
