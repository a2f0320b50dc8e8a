// What a mount passes between the ioctl kBucketCall and the MDS. Pure.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>

#include "trainfs/result.h"

namespace trainfs::client {

enum class BucketRequestUse { kReads, kChanges };

// EPERM: the request is not about one file, and so would use the rights of the mount's key.
// EINVAL: it is malformed.
Result<BucketRequestUse> checkBucketRequest(std::string_view request);

// Drops the notes and shortens the message of a reply that is too long. EIO: that does not help.
Result<std::string> fitBucketReply(std::string reply, size_t bytesMax);

}  // namespace trainfs::client
