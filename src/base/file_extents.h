// Which parts of a local file have disk space, and preallocation that works alike on ext4 and XFS.
// Offsets are in bytes and may lie beyond the end of the file. All calls can block on the disk.
#pragma once

#include <cstdint>

#include "trainfs/result.h"

namespace trainfs {

// Allocates [from, end) without changing the file's size. Returns 0 or an errno. It needs free
// space only for the parts that are not allocated yet, whereas fallocate(2) on XFS needs it for the
// whole range.
int preallocate(int fd, uint64_t from, uint64_t end);

// The end of the allocated range that starts at `from`, at most `end`. Returns `from` if there is a
// hole, or if the file system cannot report extents.
uint64_t allocatedUpTo(int fd, uint64_t from, uint64_t end);

// Whether the file system of `directory` allocates space beyond the end of a growing file on its
// own. XFS does, up to the size of the file, and calls it speculative preallocation.
bool preallocatesSpeculatively(const char* directory);

// The disk space of the file (st_blocks), without what lies beyond its end.
Result<uint64_t> bytesUsedWithinSize(int fd);

}  // namespace trainfs
