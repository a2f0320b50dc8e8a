// What a client process does when its mount ends (docs/design/unmount.md). Main thread.
#pragma once

#include <chrono>
#include <functional>

#include "fuse_client/handlers/fuse_mount.h"
#include "fuse_client/kernel_mount.h"

namespace trainfs::client {

// Waits for at most that long. True: the client has to give up.
using WaitForForce = std::function<bool(std::chrono::milliseconds)>;

// Call before aborting a mount that is in use, which discards the dirty pages of its mappings.
// Returns when the client has them, when it is forced to, or when another process has aborted the
// mount. False: some may be lost, and it has logged that.
bool collectDirtyPages(FuseMount& mount, const KernelMount& kernel,
                       const WaitForForce& waitForForce);
// Returns when the servers have all changes, or when it is forced to. False: it has dropped some,
// and logged them.
bool sendLastChanges(FuseMount& mount, const WaitForForce& waitForForce);
// Logs the losses for which no call has failed. True if there were any.
bool logUnreportedLosses(Client& client);

}  // namespace trainfs::client
