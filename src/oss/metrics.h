// The figures of this process for Prometheus. Any thread.
#pragma once

#include <memory>
#include <span>

#include "oss/data/data_worker.h"
#include "trainfs/process/metrics.h"

namespace trainfs::oss {

void fillMetrics(MetricsPage& page, std::span<const std::unique_ptr<Ost>> osts, Workers workers);

}  // namespace trainfs::oss
