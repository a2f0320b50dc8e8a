#include "tfs/cache/cache_status.h"

#include <sstream>

#include "admin/cluster/mount_attributes.h"
#include "trainfs/base/values.h"

namespace trainfs::tfs {

uint64_t CacheStatus::number(const std::string& name) const {
  const auto found = numbers.find(name);
  return found == numbers.end() ? 0 : found->second;
}

std::string CacheStatus::obstacle() const {
  if (state == "active") return {};
  if (state == "off") return "the mount has no disk cache; mount it with -o cache_dir=DIRECTORY";
  return "the disk cache in " + directory + " is suspended: " + reason;
}

int CacheStatus::obstacleCode() const {
  return state == "off" ? ENODEV : ENOMEDIUM;
}

Result<CacheStatus> readCacheStatus(const std::string& path) {
  const auto text = readMountAttribute(path, "cache");
  // An older client has no such attribute.
  if (text.errnoOrZero() == ENOTTY && readMountAttribute(path, "features"))
    return CacheStatus{.state = "off"};
  if (!text) return text.error();
  CacheStatus status;
  std::istringstream lines(*text);
  for (std::string name, value; std::getline(lines, name, '\t') && std::getline(lines, value);) {
    if (name == "state")
      status.state = value;
    else if (name == "reason")
      status.reason = value;
    else if (name == "directory")
      status.directory = value;
    else if (const auto number = parseUnsigned(value))
      status.numbers[name] = *number;
  }
  return status;
}

}  // namespace trainfs::tfs
