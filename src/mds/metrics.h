// The figures of this process for Prometheus. Any thread.
#pragma once

#include "mds/base/statistics.h"
#include "trainfs/base/space.h"
#include "trainfs/process/metrics.h"

namespace trainfs::mds {

// Once for each MDT, by its name.
void fillMetrics(MetricsPage& page, const std::string& mdt, const Statistics& statistics,
                 const Space& space);

}  // namespace trainfs::mds
