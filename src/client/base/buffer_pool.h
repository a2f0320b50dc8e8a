// Buffers for bulk data between the kernel and the data workers, page aligned, all of one size. How
// many there are at a time is bounded by those who take them: a few threads that receive, and the
// places for transfers (places.h). Any thread. The newest returned is handed out first: its pages
// are in the cache.
#pragma once

#include <atomic>
#include <cstddef>
#include <memory>
#include <vector>

#include "client/base/striped_mutex.h"
#include "trainfs/base/mutex.h"

namespace trainfs::client {

class BufferPool : public std::enable_shared_from_this<BufferPool> {
 public:
  static constexpr size_t kUnusedMax = 512;  // more are unmapped

  using Buffer = std::shared_ptr<std::byte>;  // goes back to the pool with its last reference

  explicit BufferPool(size_t bufferBytes);
  ~BufferPool();

  size_t bufferBytes() const { return bufferBytes_; }
  Buffer take();  // throws std::bad_alloc
  // For what the kernel copies into a caller's memory: it begins that much later. AMD's processors
  // copy a twelfth as fast to a place that is up to 31 bytes further into its page than the source
  // is, and large blocks of malloc(3) begin 16 bytes into theirs.
  static constexpr size_t kShiftBytes = 2048;
  Buffer takeShifted();
  void trim();  // unmaps the unused buffers

 private:
  // A buffer returns to the list of the thread that took it.
  struct List {
    Mutex mutex;
    std::vector<std::byte*> buffers GUARDED_BY(mutex);
  };

  std::byte* unused(size_t first);
  std::byte* map();
  void give(std::byte* memory, size_t index);

  const size_t bufferBytes_;
  Stripes<List> unused_;
  std::atomic<size_t> unusedCount_{0};
};

}  // namespace trainfs::client
