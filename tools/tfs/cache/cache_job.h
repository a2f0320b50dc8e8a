// Applies one operation of the disk cache to all files below some paths, or to a whole cache. It
// shows progress on a terminal, and reports each failure on standard error.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "protocol/cache_control.h"

namespace trainfs::tfs {

inline constexpr unsigned kCacheThreadsMax = 64;

struct CacheJob {
  const char* command;  // for messages
  client::CacheOp op;
  std::vector<std::string> paths = {};
  unsigned threads = 16;
  uint64_t startBytes = 0, endBytes = UINT64_MAX;  // of each file
  bool quiet = false;                              // show no progress
};

struct CacheTotals {
  uint64_t files = 0, failures = 0;
  uint64_t sizeBytes = 0;                                 // of those files, within the range
  uint64_t bytes = 0, fetchedBytes = 0, pinnedBytes = 0;  // see CacheCall
  double seconds = 0;
  int code = 0;  // the errno of the first failure
};

CacheTotals runCacheJob(const CacheJob& job);

}  // namespace trainfs::tfs
