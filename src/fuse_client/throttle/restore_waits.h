// Limits the requests that wait for a restore from a bucket. They have a budget of their own, so
// that an unreachable bucket leaves the transfer slots, the kernel's background requests and its
// rings to other files. Thread-safe; no call blocks.
#pragma once

#include <atomic>
#include <cstdint>
#include <memory>

#include "client/base/places.h"

namespace trainfs::client {

class RestoreWaits {
 public:
  static constexpr uint32_t kRequestsMax = 4096;
  static constexpr uint32_t kReadAheadsMax = 512;  // half of the kernel's background requests

  using Count = std::shared_ptr<std::atomic<uint32_t>>;
  struct Ring {
    Count waits;  // null: the request came through /dev/fuse
    uint32_t depth = 0;
  };
  // On the thread that serves the ring.
  static Ring thisRing(uint32_t depth);

  // Null: the request must fail. The kernel then repeats a read-ahead as a request for one page,
  // which is not a background request.
  Places::Place admit(bool readsAhead, const Ring& ring);

 private:
  const Count requests_ = std::make_shared<std::atomic<uint32_t>>(0);
  const Count readAheads_ = std::make_shared<std::atomic<uint32_t>>(0);
  std::atomic<bool> hasWarned_{false};  // since no request was waiting
};

}  // namespace trainfs::client
