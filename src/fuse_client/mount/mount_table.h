// What the kernel says of mounts (/proc/self/mountinfo), and the administrator (/etc/fstab).
#pragma once

#include <optional>
#include <string>

#include "base/mountinfo.h"

namespace trainfs::client {

inline constexpr const char* kMountType = "fuse.trainfs";

// What is mounted there, on top of whatever else.
std::optional<MountLine> mountAt(const std::string& mountPoint);
// The mount that an open file lies on.
std::optional<MountLine> mountOf(int fd);

// The options that fstab(5) has for it, empty if it does not name it. $LIBMOUNT_FSTAB counts as for
// mount(8).
std::string optionsInFstab(const std::string& mountPoint);

}  // namespace trainfs::client
