// The allocator of a short process with one thread. Page faults would take much of a schedule's
// time, so it uses huge pages. A freed block waits in a list for the next request of its size.
#include <pthread.h>
#include <sys/mman.h>

#include <algorithm>
#include <array>
#include <bit>
#include <cstdint>
#include <cstdlib>
#include <cstring>

namespace {

constexpr size_t kArenaBytes = size_t{4} << 30, kHugePageBytes = size_t{2} << 20;
constexpr size_t kStepBytes = 16, kSmallBytesMax = 16 << 10;

struct alignas(kStepBytes) Header {
  size_t bytes;
  Header* next;
};

constinit std::array<Header*, (kSmallBytesMax / kStepBytes) + 64> freeLists{};
constinit uintptr_t arenaNext = 0, arenaEnd = 0;

size_t roundUp(size_t value, size_t step) {
  return (value + step - 1) & ~(step - 1);
}

Header*& listFor(size_t bytes) {
  return freeLists[bytes <= kSmallBytesMax ? bytes / kStepBytes
                                           : (kSmallBytesMax / kStepBytes) + std::bit_width(bytes)];
}

[[gnu::noinline]] void* takeNew(size_t bytes, size_t alignment) {
  if (arenaEnd == 0) {
    void* arena = mmap(nullptr, kArenaBytes, PROT_READ | PROT_WRITE,
                       MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);
    if (arena == MAP_FAILED) std::abort();
    arenaNext = reinterpret_cast<uintptr_t>(arena);
    arenaEnd = arenaNext + kArenaBytes;
  }
  const uintptr_t block = roundUp(arenaNext + sizeof(Header), alignment);
  if (block > arenaEnd || bytes > arenaEnd - block) std::abort();
  arenaNext = block + bytes;
  (reinterpret_cast<Header*>(block) - 1)->bytes = bytes;
  return reinterpret_cast<void*>(block);
}

size_t blockBytes(size_t bytes) {
  return bytes <= kSmallBytesMax ? roundUp(bytes, kStepBytes) : std::bit_ceil(bytes);
}

// A child would have to copy the pages of its parent, so it begins with new ones.
void leaveParentPages() {
  freeLists = {};
  arenaNext = roundUp(arenaNext, kHugePageBytes);
  madvise(reinterpret_cast<void*>(arenaNext), arenaEnd - arenaNext, MADV_HUGEPAGE);
}

[[maybe_unused]] const int kForkHandler = pthread_atfork(nullptr, nullptr, leaveParentPages);

}  // namespace

// NOLINTBEGIN(readability-identifier-naming): the names are those of the C library
extern "C" {

void* malloc(size_t bytes) noexcept {
  bytes = blockBytes(bytes);
  Header*& list = listFor(bytes);
  if (list == nullptr) return takeNew(bytes, kStepBytes);
  Header* header = list;
  list = header->next;
  return header + 1;
}

void free(void* block) noexcept {
  if (block == nullptr) return;
  Header* header = static_cast<Header*>(block) - 1;
  header->next = listFor(header->bytes);
  listFor(header->bytes) = header;
}

void* calloc(size_t count, size_t bytes) noexcept {
  return std::memset(malloc(count * bytes), 0, count * bytes);
}

void* realloc(void* block, size_t bytes) noexcept {
  void* moved = malloc(bytes);
  if (block != nullptr)
    std::memcpy(moved, block, std::min(bytes, (static_cast<Header*>(block) - 1)->bytes));
  free(block);
  return moved;
}

void* aligned_alloc(size_t alignment, size_t bytes) noexcept {
  return takeNew(blockBytes(bytes), std::max(alignment, kStepBytes));
}

int posix_memalign(void** block, size_t alignment, size_t bytes) noexcept {
  *block = aligned_alloc(alignment, bytes);
  return 0;
}
}
// NOLINTEND(readability-identifier-naming)

// These save a call through the C++ library.
void* operator new(size_t bytes) {
  return malloc(bytes);
}
void operator delete(void* block) noexcept {
  free(block);
}
void operator delete(void* block, size_t) noexcept {
  free(block);
}
