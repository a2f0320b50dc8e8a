// Bytes of an object's file that the page cache has, so that a socket can take them from there
// without waiting for the disk, unless they are evicted first. Nothing keeps them as they are: who
// receives them has their sums, and asks for a copy if they have changed (docs/formats/bulk.md).
#pragma once

#include <memory>

#include "trainfs/protocol/bulk.h"
#include "trainfs/types.h"

namespace trainfs::oss {

struct CachedRange {
  std::shared_ptr<const int> file;  // its descriptor; -1 once the object is destroyed
  FileRange range;
};

// False also if that cannot be told. Does not read, and does not wait.
bool isCached(int file, FileRange range);

// Drops the file's clean pages, and checks that they are gone. It can block.
Eviction evictFromCache(int file, uint64_t sizeBytes);

}  // namespace trainfs::oss
