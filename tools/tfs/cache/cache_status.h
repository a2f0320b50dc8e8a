// The state of a mount's disk cache, from the attribute system.trainfs.cache.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "trainfs/result.h"

namespace trainfs::tfs {

struct CacheStatus {
  std::string state;  // off, active or suspended
  std::string reason, directory;
  std::map<std::string, uint64_t> numbers;

  uint64_t number(const std::string& name) const;  // 0 if the client reports none
  // Why the cache cannot be used, and what to do; empty if it can.
  std::string obstacle() const;
  int obstacleCode() const;
};

// `path` is any file of the mount. ENOTTY: it is not on a trainfs mount.
Result<CacheStatus> readCacheStatus(const std::string& path);

}  // namespace trainfs::tfs
