#include "fuse_client/block_pool.h"

#include <malloc.h>

#include <algorithm>
#include <array>
#include <cstdlib>
#include <mutex>
#include <utility>

namespace trainfs::client {

namespace {

// The sizes that glibc has: 24, 40, 56 and so on.
constexpr size_t kSmallestBytes = 24, kSizeStepBytes = 16;
constexpr size_t kSizes = 1 + ((kPooledBytesMax - kSmallestBytes) / kSizeStepBytes);
constexpr size_t kBatchBlocks = 16, kSharedBatchesMax = 32;  // of each size

// Each block begins with the address of the next.
struct Batch {
  void* first = nullptr;
  size_t count = 0;

  void push(void* block) {
    *static_cast<void**>(block) = std::exchange(first, block);
    ++count;
  }
  void* pop() {
    --count;
    return std::exchange(first, *static_cast<void**>(first));
  }
};

// Full ones. Who finds another thread here turns to the heap.
class SharedBatches {
 public:
  Batch take() {
    std::unique_lock lock(mutex_, std::try_to_lock);
    return lock && count_ != 0 ? batches_[--count_] : Batch();
  }
  bool keep(Batch batch) {
    std::unique_lock lock(mutex_, std::try_to_lock);
    if (!lock || count_ == batches_.size()) return false;
    batches_[count_++] = batch;
    return true;
  }

 private:
  std::mutex mutex_;
  std::array<Batch, kSharedBatchesMax> batches_;
  size_t count_ = 0;
};

constinit std::array<SharedBatches, kSizes> sharedBatches;
constinit thread_local bool threadEnds = false;

// Two of each size, or a thread at the border would give and take one with each request.
struct OwnBatches {
  std::array<Batch, kSizes> used, spare;

  ~OwnBatches() {
    threadEnds = true;
    for (auto* batches : {&used, &spare})
      for (auto& batch : *batches)
        while (batch.count != 0) std::free(batch.pop());
  }
};
constinit thread_local OwnBatches ownBatches;

}  // namespace

void* takeBlock(size_t bytes) {
  size_t size =
      (std::max(bytes, kSmallestBytes) - kSmallestBytes + kSizeStepBytes - 1) / kSizeStepBytes;
  if (size >= kSizes || threadEnds) return std::malloc(bytes);
  Batch& used = ownBatches.used[size];
  if (used.count == 0) std::swap(used, ownBatches.spare[size]);
  if (used.count == 0) used = sharedBatches[size].take();
  return used.count != 0 ? used.pop() : std::malloc(kSmallestBytes + size * kSizeStepBytes);
}

bool keepBlock(void* block) {
  size_t bytes = malloc_usable_size(block), size = (bytes - kSmallestBytes) / kSizeStepBytes;
  if (bytes < kSmallestBytes || size >= kSizes || threadEnds) return false;
  Batch &used = ownBatches.used[size], &spare = ownBatches.spare[size];
  if (used.count == kBatchBlocks) {
    if (spare.count != 0 && !sharedBatches[size].keep(spare)) return false;
    spare = std::exchange(used, {});
  }
  used.push(block);
  return true;
}

}  // namespace trainfs::client
