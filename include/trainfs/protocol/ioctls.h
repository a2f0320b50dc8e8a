// The ioctl(2) requests that a trainfs mount defines for `tfs`.
#pragma once

#include <sys/ioctl.h>

#include <cstdint>

namespace trainfs::client {

// Chooses the MDT for the next directory that the calling thread creates in this directory.
inline constexpr unsigned kWantMdt = _IOW('t', 0x73, uint32_t);

}  // namespace trainfs::client
