// The limits of one ObjectStore, which its parts share.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>

#include "trainfs/types.h"

namespace trainfs::oss {

struct ObjectStoreLimits {
  size_t descriptors = 16384;            // open object files
  size_t objects = 32768;                // states in memory; more only while they are in use
  size_t chunks = 16384;                 // of sums, 4 KiB each, likewise
  size_t dirtyObjects = 12288;           // then writes wait for the cleaner; below `descriptors`
  size_t failedObjects = 1024;           // whose flush failed; with more the OST gives up
  std::chrono::milliseconds idle{5000};  // unchanged for so long: cleaned in the background
  // `tfs bench` times the flush of a little less than this (tools/tfs/bench/server_probes.cc).
  uint64_t streamedBytes = 8 * kMiB;  // into one object: then it is flushed behind the writer
  // Streams into replicas bypass the page cache only while the disk takes them this fast; 0: never.
  // Without a value they do so at any rate.
  std::optional<uint64_t> directBytesPerSecond;
  uint64_t streamedWriteBytesLeast = 256 * kKiB;  // smaller writes are not part of a stream
  uint64_t cachedBytes = 16 * kMiB;          // at the start of each object, for writes below 1 MiB
  uint64_t directAlignmentBytes = 4 * kKiB;  // of the memory of a direct write
};

}  // namespace trainfs::oss
