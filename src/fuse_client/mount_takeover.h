// A restart, in the process that gets the mount: after a handover or after a crash. Main thread.
#pragma once

#include <functional>

#include "fuse_client/handlers/fuse_mount.h"
#include "fuse_client/kernel_mount.h"
#include "fuse_client/mount/mount_options.h"

namespace trainfs::client {

// Throws std::runtime_error if this program cannot serve the mount. It never touches the mount.
void checkInheritable(const RecordFile& records);

// Call it after each remount.
void recordOptions(MountRecords& records, const MountOptions& options);
// Completes the options of the command line from the predecessor's records, which may still change.
// It never touches the mount.
void inheritOptions(const RecordFile& records, MountOptions& options);

// Returns when the mount serves again. `beforeServing` runs once the client has started. `isWary`:
// the requests in flight fail, because one of them may be what crashes the client.
void takeOverMount(FuseMount& mount, KernelMount& kernel, bool isWary,
                   const std::function<void()>& beforeServing);

}  // namespace trainfs::client
