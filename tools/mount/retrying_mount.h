// Mounts with bg, fg or retry=: guards the mount point, and runs the client until it succeeds,
// fails for good, or the time is over. Each attempt is a new process, so it sees the present
// program, key and resolver configuration.
#pragma once

#include <string>
#include <vector>

#include "retry_options.h"

namespace trainfs::mounting {

struct MountRequest {
  std::string source, mountPoint;
  std::vector<std::string> forClient;
  RetryOptions retry;
  size_t mountPointIndex = 0;  // in `forClient`
  bool isFake = false;
};

// These return an exit status of mount(8). In the background, the first returns in both processes.
int mountWithRetries(const MountRequest& request);
int mountOnce(const MountRequest& request);

}  // namespace trainfs::mounting
