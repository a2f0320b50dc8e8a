// Small blocks that one request has left serve the next, so that requests leave the heap alone. A
// request begins on one thread and ends on another: what a thread has too many of goes to the
// others in batches. Any thread; nobody waits.
//
// All are blocks of malloc(3), and go back there when they are large, or enough are kept.
#pragma once

#include <cstddef>

namespace trainfs::client {

// Fits the plan of a read of 16 stripes.
inline constexpr size_t kPooledBytesMax = 1544;

void* takeBlock(size_t bytes);  // null: there is no memory
bool keepBlock(void* block);    // false: it is to be freed

}  // namespace trainfs::client
