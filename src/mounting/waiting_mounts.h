// The mounts that mount.trainfs is still retrying. Each has a file in /run/trainfs-mounts, which
// its helper keeps locked; see docs/operators/booting.md. Removing the file cancels the mount.
#pragma once

#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "trainfs/base/descriptor.h"
#include "trainfs/result.h"

namespace trainfs::mounting {

struct WaitingMount {
  uint64_t pid = 0;           // of the helper, in its own PID namespace
  uint64_t sinceSeconds = 0;  // on CLOCK_BOOTTIME
  uint64_t retrySeconds = 0;
  std::string mountPoint, source;
  std::string reason;  // why the last attempt failed
  std::string file;    // not stored

  uint64_t waitedSeconds() const;
};

// The fields in order, each followed by a NUL. Pure.
std::string encodeWaitingMount(const WaitingMount& mount);
std::optional<WaitingMount> decodeWaitingMount(std::string_view bytes);

// Of all mount namespaces that share /run. Any user can call it.
std::vector<WaitingMount> listWaitingMounts();
// In the caller's mount namespace.
std::optional<WaitingMount> findWaitingMount(const std::string& mountPoint);
// Returns when the helper has ended. ETIMEDOUT: it has not ended yet.
Status cancelWaitingMount(const WaitingMount& mount, std::chrono::seconds timeout);

// The right to retry a mount. A forked process shares it. It ends with release(), or with the last
// process that has it.
class WaitingClaim {
 public:
  // EBUSY: another helper waits for this mount point.
  Status take(const std::string& source, const std::string& mountPoint, uint64_t retrySeconds);
  // These do nothing unless take() has succeeded.
  void publish(const std::string& reason);
  bool isCancelled() const;
  void release();

 private:
  WaitingMount mount_;
  Descriptor file_;
};

}  // namespace trainfs::mounting
