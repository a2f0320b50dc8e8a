// How mount.trainfs learns from trainfs-client that another attempt to mount can succeed.
#pragma once

#include <cstdlib>

namespace trainfs::mounting {

// Set by a helper that will retry. It is not an argument, because a supervisor passes its arguments
// to later clients, which can be of an earlier release.
inline constexpr const char* kAttemptVariable = "TRAINFS_MOUNT_ATTEMPT";
// The client uses this exit status only if that variable is set. It is EX_TEMPFAIL.
inline constexpr int kExitTryAgain = 75;

inline bool isAttempt() {
  return std::getenv(kAttemptVariable) != nullptr;
}

}  // namespace trainfs::mounting
