#include "client/memory_cache/usable_memory.h"

#include <unistd.h>

#include <algorithm>
#include <fstream>
#include <sstream>
#include <string_view>

#include "base/small_file.h"
#include "trainfs/base/values.h"

namespace trainfs::client {

namespace {

// In a container, the cgroup's own directory can be mounted in place of one of its ancestors.
uint64_t lowestCgroupLimit(const std::string& mount, std::string cgroup, const char* file) {
  uint64_t lowest = UINT64_MAX;
  while (true) {
    std::string path = mount;
    path.append(cgroup).append("/").append(file);
    lowest = std::min(lowest, parseUnsigned(firstLineOf(path)).value_or(UINT64_MAX));
    const size_t slash = cgroup.rfind('/');
    if (slash == std::string::npos) return lowest;
    cgroup.resize(slash);
  }
}

}  // namespace

uint64_t usableMemoryBytes(const std::string& root) {
  constexpr std::string_view kVersion2 = "0::", kVersion1 = ":memory:";
  const std::string mount = root + "/sys/fs/cgroup";
  uint64_t bytes = static_cast<uint64_t>(sysconf(_SC_PHYS_PAGES)) * getpagesize();
  std::ifstream cgroups(root + "/proc/self/cgroup");
  for (std::string line; std::getline(cgroups, line);) {
    if (line.starts_with(kVersion2)) {
      for (const char* file : {"memory.max", "memory.high"})
        bytes = std::min(bytes, lowestCgroupLimit(mount, line.substr(kVersion2.size()), file));
    } else if (const size_t at = line.find(kVersion1); at != std::string::npos) {
      const std::string cgroup = line.substr(at + kVersion1.size());
      bytes =
          std::min(bytes, lowestCgroupLimit(mount + "/memory", cgroup, "memory.limit_in_bytes"));
    }
  }
  return bytes;
}

std::optional<uint64_t> uncommittedBytes(const std::string& root) {
  if (firstLineOf(root + "/proc/sys/vm/overcommit_memory") != "2") return std::nullopt;
  uint64_t limitKib = 0, committedKib = 0;
  std::ifstream meminfo(root + "/proc/meminfo");
  for (std::string line; std::getline(meminfo, line);) {
    std::istringstream words(line);
    std::string name;
    words >> name;
    if (name == "CommitLimit:") words >> limitKib;
    if (name == "Committed_AS:") words >> committedKib;
  }
  return (limitKib - std::min(limitKib, committedKib)) * 1024;
}

}  // namespace trainfs::client
