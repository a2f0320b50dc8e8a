// The memory of one data worker's payloads: a fixed number of buffers in three sizes, mapped once,
// page aligned, touched only when used. Nobody may wait for a buffer while holding what the owner
// of another buffer waits for.
//
// Each buffer is taken for one OST. An OST gets another one only while it holds fewer than twice as
// many as are free, so a slow disk cannot collect them all. Requests for one OST wait in order.
#pragma once

#include <array>
#include <chrono>
#include <cstddef>
#include <list>
#include <optional>
#include <span>
#include <vector>

#include "oss/loop/reactor.h"
#include "trainfs/protocol/bulk.h"

namespace trainfs::oss {

// A read may need the whole block around each end of each extent, to verify it.
inline constexpr size_t kBufferBytesMax = kBulkPayloadBytesMax + kBulkExtentsMax * 2 * kBlockBytes;

class BufferPool {
 public:
  using Instant = std::chrono::steady_clock::time_point;
  static constexpr std::chrono::milliseconds kBriefWait{100};

  BufferPool(Reactor& reactor, uint32_t osts);
  ~BufferPool();
  BufferPool(const BufferPool&) = delete;

  // Goes back to the pool when destroyed.
  class Buffer {
   public:
    Buffer() = default;
    Buffer(Buffer&& other) noexcept { *this = std::move(other); }
    Buffer& operator=(Buffer&& other) noexcept {
      std::swap(pool_, other.pool_);
      std::swap(sizeClass_, other.sizeClass_);
      std::swap(ost_, other.ost_);
      std::swap(memory_, other.memory_);
      std::swap(writtenOff_, other.writtenOff_);
      return *this;
    }
    ~Buffer() {
      if (pool_) pool_->giveBack(*this);
    }
    explicit operator bool() const { return pool_ != nullptr; }
    // At least the bytes that were asked for.
    std::span<std::byte> memory() const { return memory_; }

   private:
    friend class BufferPool;
    BufferPool* pool_ = nullptr;
    uint32_t sizeClass_ = 0, ost_ = 0;
    std::span<std::byte> memory_;
    bool writtenOff_ = false;
  };

  enum class Patience : uint8_t { kBrief, kUnlimited };

  // A place in line, for one wait at a time.
  class Waiter {
   public:
    explicit Waiter(BufferPool& pool) : pool_(pool), woken_(pool.reactor_) {}
    // Gives no buffer if the wait is cancelled, or is brief and lasts longer than kBriefWait.
    Task<Buffer> take(size_t bytes, uint32_t ost, Patience patience = Patience::kUnlimited);
    void cancel();

   private:
    friend class BufferPool;
    using Place = std::optional<std::list<Waiter*>::iterator>;
    BufferPool& pool_;
    Event woken_;
    Buffer granted_;
    uint32_t sizeClass_ = 0, ost_ = 0;
    Instant since_;
    Place inLine_, amongBrief_;
  };

  // In place of an OST, for the writes of all replicated chains. They may wait for another server
  // for seconds, and must leave buffers for reads.
  uint32_t replicatedShare() const { return shelves_[0].shares.size() - 1; }

  // Without waiting; no buffer if it is not this OST's turn. bytes <= kBufferBytesMax.
  Buffer tryTake(size_t bytes, uint32_t ost);

  // A hung disk may never release this buffer, so the pool gets another one in its place. That
  // adds at most two thirds of the pool for each disk.
  void writeOff(Buffer& buffer);

  // Ends the brief waits that are overdue. Returns when the next one will be.
  std::optional<Instant> endBriefWaits(Instant now);
  bool hasWaiters() const;

 private:
  struct SizeClass {
    size_t bytes;
    uint32_t count;
  };
  // 256 x 128 KiB, 48 x 1152 KiB (1 MiB at any offset, widened to blocks), 6 x 16 MiB: 182 MiB of
  // address space for each worker. The big ones are rare: many objects or more than 1 MiB at once.
  static constexpr std::array<SizeClass, 3> kClasses{
      {{2 * kBlockBytes, 256}, {kMiB + 2 * kBlockBytes, 48}, {kBufferBytesMax, 6}}};

  struct Share {
    size_t held = 0;
    std::list<Waiter*> line;
  };
  struct Shelf {
    std::vector<std::byte*> free;
    std::vector<std::byte*> spare;  // written off, and returned after all
    std::vector<Share> shares;  // by OST, and then replicatedShare()
    size_t waiters = 0;
    bool allows(const Share& share) const;
  };
  static uint32_t classFor(size_t bytes);
  Buffer handOut(uint32_t sizeClass, uint32_t ost);
  void giveBack(const Buffer& buffer);
  void restock(const Buffer& buffer, std::byte* memory);

  Reactor& reactor_;
  std::byte* mapping_ = nullptr;
  size_t mappedBytes_ = 0;
  std::vector<std::span<std::byte>> replacements_;  // further mappings
  std::array<Shelf, kClasses.size()> shelves_;
  std::list<Waiter*> brief_;  // oldest first
};

}  // namespace trainfs::oss
