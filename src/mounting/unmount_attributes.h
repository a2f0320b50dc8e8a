// The extended attributes through which root prepares an unmount (docs/design/unmount.md). Reading
// one needs no server, unlike opening a directory for an ioctl. A query for the size has no effect.
// Clients of older releases return ENODATA.
#pragma once

#include <cstddef>

namespace trainfs::mounting {

inline constexpr const char* kUnmountAttributes = "system.trainfs.unmount.";
// Empty. The reply waits until the servers have all changes.
inline constexpr const char* kDrainAttribute = "system.trainfs.unmount.drain";
// The same, and the client queues no more changes, because the node shuts down.
inline constexpr const char* kShutdownAttribute = "system.trainfs.unmount.shutdown";
// One line for each loss for which no call has failed. See LossLedger::listUnreported().
inline constexpr const char* kLossesAttribute = "system.trainfs.unmount.losses";
// One line for each change that is still unsent after a short wait. The client drops them if the
// mount ends in the next seconds.
inline constexpr const char* kForceAttribute = "system.trainfs.unmount.force";

inline constexpr size_t kUnmountValueBytesMax = 65536;

}  // namespace trainfs::mounting
