// How much of an OST a rebuild may fill. Pure.
#pragma once

#include <cstdint>

#include "protocol/space_reserve.h"

namespace trainfs {

// The most data that one request of a resync carries.
inline constexpr uint64_t kResyncWriteBytesMax = kMiB;
// For what the OST writes beside the data: its index, and a new chain table in each epoch.
inline constexpr uint64_t kRebuildMetadataBytes = kMiB;

// Whether a further write of a rebuild leaves the OST's reserve to the jobs. The OSS enforces this,
// and `tfs health` reports it.
constexpr bool hasSpaceForRebuild(uint64_t totalBytes, uint64_t availableBytes) {
  return availableBytes >=
         spillReserveBytes(totalBytes) + kResyncWriteBytesMax + kRebuildMetadataBytes;
}

}  // namespace trainfs
