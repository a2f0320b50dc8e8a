// The ioctl(2) requests that a trainfs mount defines for `tfs`.
#pragma once

#include <sys/ioctl.h>

#include <array>
#include <cstdint>

namespace trainfs::client {

// Chooses the MDT for the next directory that the calling thread creates in this directory.
inline constexpr unsigned kWantMdt = _IOW('t', 0x73, uint32_t);

// On a file that is open for reading. The offer is valid until the file is closed.
struct CloneOffer {
  uint64_t handle = 0, secret = 0;
};
inline constexpr unsigned kOfferClone = _IOR('t', 0x78, CloneOffer);

// On a new, empty file of the same MDT that is open for writing. It gets the contents, mode, times
// and extended attributes of the offered file. EXDEV: the MDTs differ. EMLINK: too many clones.
struct CloneRequest {
  CloneOffer offer;
  uint32_t seal = 0;  // 1: the clone becomes read-only
  uint32_t reserved = 0;
};
inline constexpr unsigned kCloneFile = _IOW('t', 0x79, CloneRequest);

// On a directory: adds or removes InodeMark bits of an entry, or with an empty name of itself.
struct MarkRequest {
  uint32_t marks = 0;
  uint32_t remove = 0;
  std::array<char, 256> name = {};
};
inline constexpr unsigned kChangeMarks = _IOW('t', 0x7a, MarkRequest);

}  // namespace trainfs::client
