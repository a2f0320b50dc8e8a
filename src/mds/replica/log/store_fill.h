// How full a replica's metadata store is. Plain data.
#pragma once

#include <cstdint>

namespace trainfs::mds {

// All 0 for a store that has no file.
struct StoreFill {
  uint64_t mapBytes = 0;  // the most that the file may have
  uint64_t fileBytes = 0;
  // The file never shrinks. It had this much in free pages at the last checkpoint, which had this
  // many commands.
  uint64_t unusedBytes = 0, appliedCount = 0;
  bool isFull = false;  // commands that make it grow are refused
};

}  // namespace trainfs::mds
