// Runs trainfs-client for mount.trainfs. The client returns when the mount is ready, and leaves a
// daemon behind.
#pragma once

#include <functional>
#include <string>
#include <vector>

namespace trainfs::mounting {

// mount(8), "Exit status". The first also stands for missing permissions.
inline constexpr int kMountUsage = 1, kMountSystemError = 2, kMountFailure = 32;

// Returns an exit status of mount(8).
int runClient(const std::vector<std::string>& arguments);

struct Attempt {
  int status = kMountFailure;  // of mount(8)
  bool isTemporary = false;    // another attempt can succeed
  std::string messages;        // the end of the client's standard error

  std::string reason() const;  // of a failure, in one line
};

// Calls `waitAndAskToStop` again and again while the client runs. That function blocks briefly.
// Once it returns true, the client is told to stop; it may have mounted by then.
Attempt attemptMount(const std::vector<std::string>& arguments,
                     const std::function<bool()>& waitAndAskToStop);

}  // namespace trainfs::mounting
