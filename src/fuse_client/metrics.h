// The figures of a mount for Prometheus. Any thread.
#pragma once

#include <string>

#include "client/base/statistics.h"
#include "client/cache/inodes.h"
#include "trainfs/process/metrics.h"

namespace trainfs::client {

// Each figure is labelled with the place of the mount.
void fillMetrics(MetricsPage& page, const std::string& mountPoint, const Statistics& statistics,
                 const Inodes::Figures& inodes, bool mayCache);

}  // namespace trainfs::client
