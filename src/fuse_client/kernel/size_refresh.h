// Lowers the kernel's size of a file after another client has truncated it.
//
// No notification can do that. A short read can, but the kernel ignores it if the inode was
// invalidated meanwhile, and then returns zeros beyond the end of the file. So the client calls
// stat on its own mount until the kernel has taken the size. Thread-safe.
#pragma once

#include <sys/types.h>

#include <atomic>
#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "client/base/alarms.h"

namespace trainfs::client {

struct RunningRefresh;

class SizeRefresh {
 public:
  static constexpr std::chrono::seconds kTimeout{5};
  static constexpr long kRunningMax = 256;  // each has two threads; further ones fail at once

  struct File {
    dev_t device = 0;       // of the mount
    uint64_t node = 0;      // its FUSE node ID
    uint64_t endBytes = 0;  // a size up to this needs no refresh
  };

  SizeRefresh(std::string mountPoint, Alarms& alarms)
      : mountPoint_(std::make_shared<std::string>(std::move(mountPoint))), alarms_(alarms) {}

  // `done` runs as an alarm. False: it has timed out, or this process cannot open the file by its
  // handle, which needs CAP_DAC_READ_SEARCH and the mount at its original place.
  void start(File file, std::function<void(bool)> done);

  // True once a refresh has lacked that capability. Further ones would fail too.
  bool isDenied() const { return isDenied_; }

 private:
  void await(const std::shared_ptr<RunningRefresh>& refresh, std::function<void(bool)> done);

  std::atomic<bool> isDenied_{false};
  const std::shared_ptr<const std::string> mountPoint_;  // each running refresh has a reference
  Alarms& alarms_;
};

}  // namespace trainfs::client
