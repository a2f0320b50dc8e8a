// What the client makes with `new`, and libfuse its requests with calloc (ld --wrap), comes from
// the pool of blocks. Not under sanitizers, which are to see each end.
#include <cstdlib>
#include <cstring>
#include <new>

#include "fuse_client/block_pool.h"

extern "C" {

void* __real_calloc(size_t count, size_t bytes);
void __real_free(void* block);

void* __wrap_calloc(size_t count, size_t bytes) {
  constexpr size_t kClearedBytesMax = 1024;  // more may come as fresh pages
  if (count != 1 || bytes > kClearedBytesMax) return __real_calloc(count, bytes);
  void* block = trainfs::client::takeBlock(bytes);
  return block == nullptr ? nullptr : std::memset(block, 0, bytes);
}

void __wrap_free(void* block) {
  if (!trainfs::client::keepBlock(block)) __real_free(block);
}
}

void* operator new(size_t bytes) {
  if (void* block = trainfs::client::takeBlock(bytes)) return block;
  throw std::bad_alloc();
}

void operator delete(void* block) noexcept {
  __wrap_free(block);
}

void operator delete(void* block, size_t) noexcept {
  __wrap_free(block);
}
