// The space that one OST has promised to clients that write behind, as a single copy or as the head
// of chains (docs/design/write-behind.md). It is kept only in memory. Thread-safe.
#pragma once

#include <chrono>
#include <compare>
#include <cstdint>
#include <map>

#include "trainfs/base/mutex.h"
#include "trainfs/types.h"

namespace trainfs::oss {

class SpaceGrants {
 public:
  using Instant = std::chrono::steady_clock::time_point;
  struct Holder {
    uint64_t session = 0;
    uint32_t chain = 0;
    friend auto operator<=>(const Holder&, const Holder&) = default;
  };

  static constexpr uint64_t kGrantBytesMax = 32 * kMiB;
  static constexpr size_t kHoldersMax = 65536;
  // Much longer than kSpaceGrantValidFor, so that a write that is delayed still finds its space.
  static constexpr std::chrono::seconds kKeptFor{30};

  // What all grants together may come to. `spareBytes` is the space above the reserve of the
  // fullest copy, and `totalBytes` the size of this OST.
  static uint64_t poolBytes(uint64_t spareBytes, uint64_t totalBytes);

  // Returns how many bytes the holder may send from now on.
  uint64_t renew(Holder holder, uint64_t poolBytes, Instant now) EXCLUDES(mutex_);
  // False: the grant does not cover that much, and stays as it is.
  bool spend(Holder holder, uint64_t bytes) EXCLUDES(mutex_);
  uint64_t grantedBytes(Instant now) EXCLUDES(mutex_);

 private:
  struct Grant {
    uint64_t bytes = 0;
    Instant promisedAt;  // when the holder last learned of all `bytes`
  };

  void expire(Instant now) REQUIRES(mutex_);

  Mutex mutex_;
  std::map<Holder, Grant> grants_ GUARDED_BY(mutex_);
  uint64_t grantedBytes_ GUARDED_BY(mutex_) = 0;
  Instant expiredAt_ GUARDED_BY(mutex_);
};

}  // namespace trainfs::oss
