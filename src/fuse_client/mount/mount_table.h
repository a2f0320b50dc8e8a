// What the kernel says of mounts (/proc/self/mountinfo), and the administrator (/etc/fstab).
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "base/mountinfo.h"

namespace trainfs::client {

inline constexpr const char* kMountType = "fuse.trainfs";

// What is mounted there, on top of whatever else.
std::optional<MountLine> mountAt(const std::string& mountPoint);
// The mount that an open file lies on.
std::optional<MountLine> mountOf(int fd);

// True if a walk from `anchor` to `path`, or through the tree at `path`, could meet a mount that is
// on top of the trainfs mount with that device (0: any). `anchor` is an absolute path within that
// file system, as MountLine::root is, and `path` is relative to it. Pure.
bool meetsMountOnTop(const std::vector<MountLine>& mounts, dev_t device, const std::string& anchor,
                     const std::string& path);

// The options that fstab(5) has for it, empty if it does not name it. $LIBMOUNT_FSTAB counts as for
// mount(8).
std::string optionsInFstab(const std::string& mountPoint);

}  // namespace trainfs::client
