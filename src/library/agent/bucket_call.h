// trainfs_agent_call() without JSON, for programs that link the library statically.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "trainfs.h"

namespace trainfs::library {

// Both messages are those of protocol/bucket_message.h. Returns 0 or a negative errno, also
// that of the reply. `reply` is empty if no MDS replied. ENODEV: there is no such MDT. It blocks,
// and is thread-safe.
int callBucket(trainfs_volume* volume, uint64_t inode, std::string_view request,
               std::string& reply);

}  // namespace trainfs::library
