// Limits that all online checks share.
#pragma once

#include <kj/time.h>

#include <cstddef>

namespace trainfs::mds {

// About how long a check works before it replies with what it has found so far.
inline constexpr kj::Duration kTime = 1 * kj::SECONDS;
// How long a check waits for an OST's reply.
inline constexpr kj::Duration kOstCheckTimeout = 30 * kj::SECONDS;
// With this many problems, a check replies, or waits until they have been fetched.
inline constexpr size_t kProblemsMax = 1024;

}  // namespace trainfs::mds
