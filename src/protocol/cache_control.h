// The ioctl(2) with which `tfs` controls the disk cache of a mount. docs/formats/mount.md describes
// each operation, its rights and its errors.
#pragma once

#include <sys/ioctl.h>

#include <cstdint>

namespace trainfs::client {

enum class CacheOp : uint32_t {
  // On a regular file that is open for reading.
  kQuery,
  kWarm,
  kPin,
  kUnpin,
  kDrop,
  // On any file or directory of the mount.
  kUnpinAll,
  kDropAll,
};

// One call does a bounded amount of work. The caller repeats it with the returned `offset` until
// that reaches the returned `end`.
struct CacheCall {
  CacheOp op = CacheOp::kQuery;
  uint32_t reserved = 0;
  // Bytes of the file. For kUnpinAll and kDropAll, an opaque position that starts at 0.
  uint64_t offset = 0;
  uint64_t end = UINT64_MAX;
  // kWarm and kPin: the cache's clock when the whole job began. Data used since then stays.
  uint64_t since = 0;
  // The results of this call.
  uint64_t bytes = 0;         // now cached; for the other operations, dropped or unpinned
  uint64_t fetchedBytes = 0;  // kWarm and kPin: the part of `bytes` that was not cached before
  uint64_t pinnedBytes = 0;   // kQuery: the part of `bytes` that is pinned
};
static_assert(sizeof(CacheCall) == 56);

inline constexpr unsigned kCacheControl = _IOWR('t', 0x74, CacheCall);

}  // namespace trainfs::client
