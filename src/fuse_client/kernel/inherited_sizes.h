// Corrects the sizes that the kernel has for files that were open during a restart.
//
// The kernel takes a new size from a reply to GETATTR or from a short read. But it ignores both if
// the inode was invalidated since it sent the request, and a takeover invalidates inodes under
// requests that are waiting. With too small a size, mappings get SIGBUS. With too large a size,
// reads return zeros beyond the end of the file. Thread-safe.
#pragma once

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <mutex>
#include <unordered_map>

#include "client/base/alarms.h"
#include "client/base/outstanding.h"
#include "client/cache/inode.h"

namespace trainfs::client {

class InheritedSizes {
 public:
  using Clock = std::chrono::steady_clock;

  // `invalidations` are those of the takeover.
  InheritedSizes(Outstanding& invalidations, Alarms& alarms)
      : invalidations_(invalidations), alarms_(alarms) {}

  // Before the mount serves. `settings` is Attributes::settings when the handle was opened.
  void add(InodeId file, uint32_t settings);
  void start();

  // These are for a request that the client has received at that time.
  // True, once for each file: raise the kernel's size before the reply to GETATTR.
  bool needsExtension(InodeId file, Clock::time_point receivedAt);
  // True if the file was truncated while open, and the kernel may ignore the reply. The caller's
  // next request has to come after the takeover then: reply in afterTakeover(), and fail a short
  // read-ahead there, which the kernel repeats.
  bool mayBeTooLarge(Inode& file, Clock::time_point receivedAt);
  void afterTakeover(std::function<void()> next) { takeover_.afterAll(std::move(next)); }

 private:
  // After the invalidations: for the recalls that have waited for them to reach the MDS.
  static constexpr std::chrono::milliseconds kQuietAfter{100};

  struct File {
    uint32_t settings = 0;
    bool wasExtended = false;
  };

  Outstanding& invalidations_;
  Alarms& alarms_;
  std::atomic<Clock::time_point> endedAt_{};  // of the takeover
  Outstanding takeover_;
  std::mutex mutex_;
  std::unordered_map<InodeId, File> files_;
};

}  // namespace trainfs::client
