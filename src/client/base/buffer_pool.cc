#include "client/base/buffer_pool.h"

#include <sys/mman.h>

#include <new>
#include <utility>

namespace trainfs::client {

BufferPool::BufferPool(size_t bufferBytes) : bufferBytes_(bufferBytes) {}

BufferPool::~BufferPool() {
  trim();
}

void BufferPool::trim() {
  unused_.forEach([this](List& list) {
    MutexLock lock(list.mutex);
    const auto buffers = std::exchange(list.buffers, {});
    unusedCount_ -= buffers.size();
    lock.unlock();
    for (auto* memory : buffers) munmap(memory, bufferBytes_);
  });
}

// The lists of other threads come before new memory, which is slow to fill.
std::byte* BufferPool::unused(size_t first) {
  for (size_t i = 0; i < Stripes<List>::kCount && unusedCount_ != 0; ++i) {
    List& list = unused_.at(first + i);
    const MutexLock lock(list.mutex);
    if (list.buffers.empty()) continue;
    auto* memory = list.buffers.back();
    list.buffers.pop_back();
    --unusedCount_;
    return memory;
  }
  return nullptr;
}

std::byte* BufferPool::map() {
  void* memory =
      mmap(nullptr, bufferBytes_, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
  if (memory == MAP_FAILED) throw std::bad_alloc();
  return static_cast<std::byte*>(memory);
}

BufferPool::Buffer BufferPool::take() {
  const size_t index = Stripes<List>::indexOfThread();
  auto* memory = unused(index);
  if (memory == nullptr) memory = map();
  return Buffer(memory, [pool = shared_from_this(), index](std::byte* returned) {
    pool->give(returned, index);
  });
}

BufferPool::Buffer BufferPool::takeShifted() {
  auto buffer = take();
  auto* memory = buffer.get() + kShiftBytes;
  return {std::move(buffer), memory};
}

void BufferPool::give(std::byte* memory, size_t index) {
  if (++unusedCount_ <= kUnusedMax) {
    List& list = unused_.at(index);
    const MutexLock lock(list.mutex);
    return list.buffers.push_back(memory);
  }
  --unusedCount_;
  munmap(memory, bufferBytes_);
}

}  // namespace trainfs::client
