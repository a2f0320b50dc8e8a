// Answers the requests that prepare an unmount (docs/design/unmount.md). Owned by FuseMount.
// Thread-safe; nothing waits for a server.
#pragma once

#include <atomic>
#include <chrono>
#include <cstddef>
#include <functional>
#include <memory>
#include <string_view>

#include "client/client.h"

namespace trainfs::client {

class Request;

class UnmountRequests {
 public:
  // A drain goes on after its caller was killed. Further requests fail with EBUSY.
  static constexpr size_t kDrainsMax = 1024;
  // In a list of dropped changes. The kernel does not say which pages are dirty.
  static constexpr const char* kDirtyPages = "<any dirty pages of memory-mapped files> (data)";

  explicit UnmountRequests(Client& client) : client_(client) {}

  // For the names in mounting/unmount_attributes.h.
  void answer(const std::shared_ptr<Request>& request, InodeId inode, std::string_view name,
              size_t size);
  // True: the statfs comes from umount(8), and this has taken it over.
  bool takesStatfs(const std::shared_ptr<Request>& request);
  // A forced unmount was announced just now.
  bool isForced() const { return Clock::now() < forcedUntil_.load(); }

 private:
  using Clock = std::chrono::steady_clock;

  bool startDrain(std::function<void()> done);  // false: there are too many
  void force(const std::shared_ptr<Request>& request, size_t size);

  Client& client_;
  std::atomic<size_t> drains_{0};
  std::atomic<bool> isShuttingDown_{false};
  std::atomic<Clock::time_point> forcedUntil_{};
};

}  // namespace trainfs::client
