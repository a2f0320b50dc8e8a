// Sees to it that a mount whose client is killed is lost to its users at once. The kernel does that
// when the last of the client's threads is gone; but one of them may wait in there for a directory
// that a user is changing, who waits for this client, and then neither of them goes. So another
// process stands by that has the kernel abort the connection when the client's main thread ends.
#pragma once

#include <cstdint>
#include <string>

#include "trainfs/base/descriptor.h"
#include "trainfs/result.h"

namespace trainfs::client {

// The fusectl file that aborts this connection, and never a later one with the same number.
// `connection`: the minor number of its device (Linux Documentation/filesystems/fuse.rst).
Result<Descriptor> openAbortFile(uint32_t connection);
void abortConnection(const Descriptor& abortFile);

// On the main thread, once there is a mount. Returns what is wrong, or an empty string.
std::string startAbortWatch(const Descriptor& abortFile);

// For main(), before anything else: whether this process is such a watch. Then runAbortWatch()
// returns when its work is done, with the exit status.
bool isAbortWatch(const char* programName);
int runAbortWatch();

}  // namespace trainfs::client
