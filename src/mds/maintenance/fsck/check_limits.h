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
// A check collects objects until it has this many for each OST, or this many in all. It then
// queries their OSTs at once, each with one request at a time.
inline constexpr size_t kRoundObjectsPerOst = 256;
inline constexpr size_t kRoundObjectsMax = 65'536;
inline constexpr size_t kRoundOstsMax = 1024;
// Chains or OSTs whose findings are examined at once. It also limits the requests to each OST.
inline constexpr size_t kExaminedAtOnceMax = 16;

}  // namespace trainfs::mds
