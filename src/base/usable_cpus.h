// How many CPUs this process can keep busy, for the default sizes of thread pools.
#pragma once

#include <cstdint>
#include <string>

namespace trainfs {

// The CPUs in the process's affinity mask, or the quota of its control group, rounded up, if that
// is less. At least 1. Tests put /proc and /sys below `root`.
uint32_t usableCpus(const std::string& root = "");

}  // namespace trainfs
