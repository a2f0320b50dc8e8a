#include "base/usable_cpus.h"

#include <sched.h>
#include <unistd.h>

#include <algorithm>
#include <fstream>
#include <sstream>
#include <string_view>
#include <thread>

#include "base/small_file.h"

namespace trainfs {

namespace {

// A group without a quota has "max" in version 2, and -1 in version 1.
uint64_t cpuQuotaOf(const std::string& group) {
  std::istringstream words(firstLineOf(group + "/cpu.max") + " " +
                           firstLineOf(group + "/cpu.cfs_quota_us") + " " +
                           firstLineOf(group + "/cpu.cfs_period_us"));
  int64_t quota = 0, period = 0;
  words >> quota >> period;
  return quota > 0 && period > 0 ? static_cast<uint64_t>((quota - 1) / period) + 1 : UINT64_MAX;
}

// In a container, the group's own directory can be mounted in place of one of its ancestors.
uint64_t lowestCpuQuota(const std::string& mount, std::string group) {
  uint64_t lowest = cpuQuotaOf(mount + group);
  while (group.find('/') != std::string::npos) {
    group.resize(group.rfind('/'));
    lowest = std::min(lowest, cpuQuotaOf(mount + group));
  }
  return lowest;
}

}  // namespace

uint32_t usableCpus(const std::string& root) {
  cpu_set_t mask;
  uint64_t cpus = std::thread::hardware_concurrency();  // if the mask is too small for the machine
  if (sched_getaffinity(getpid(), sizeof mask, &mask) == 0) cpus = CPU_COUNT(&mask);
  const std::string mount = root + "/sys/fs/cgroup";
  std::ifstream groups(root + "/proc/self/cgroup");
  for (std::string line; std::getline(groups, line);) {
    if (line.starts_with("0::")) cpus = std::min(cpus, lowestCpuQuota(mount, line.substr(3)));
    for (const std::string_view controller : {":cpu:", ":cpu,cpuacct:"})
      if (const size_t at = line.find(controller); at != std::string::npos)
        cpus = std::min(cpus, lowestCpuQuota(mount + "/cpu", line.substr(at + controller.size())));
  }
  return std::max<uint32_t>(cpus, 1);
}

}  // namespace trainfs
