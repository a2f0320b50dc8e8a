// What a mount shows of its disk cache, and the ioctl(2) that controls it. Any thread.
#pragma once

#include <string>

#include "fuse_client/handlers/fuse_request.h"

namespace trainfs {
class MetricsPage;
}

namespace trainfs::client {

// Answers kCacheControl. `in` holds a CacheCall. `file` is null for a directory.
void controlCache(fuse_req_t req, fuse_ino_t node, fuse_file_info* file, const void* in);

// The attribute system.trainfs.cache.
std::string diskCacheStatus(Client& client);
// These two are empty for a mount without a disk cache.
std::string diskCacheStatistics(Client& client);
void fillDiskCacheMetrics(MetricsPage& page, const std::string& mountPoint, Client& client);

}  // namespace trainfs::client
