// File data in the client's memory, for reads that bypass the kernel's page cache. It stores byte
// ranges of immutable contents; ReadAhead decides what is stored and how long it is valid.
// docs/design/caching.md explains the eviction. Thread-safe, and it calls no other part.
//
// Files are divided among shards, and each segment has data of one shard. Hits and misses lock only
// their shard. The limit and the order of eviction belong to the whole cache, whose mutex is taken
// when a shard needs a new segment.
#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "client/base/striped_mutex.h"
#include "client/memory_cache/segment.h"
#include "trainfs/base/mutex.h"
#include "trainfs/types.h"

namespace trainfs::client {

class MemoryCache {
  struct Shard;
  struct Slot;

 public:
  // The cached ranges of one version of a file. They leave the cache with this object.
  class File {
   public:
    File(std::shared_ptr<MemoryCache> cache, uint64_t sizeBytes)
        : cache_(std::move(cache)), shard_(cache_->nextShard()), sizeBytes_(sizeBytes) {}
    ~File() { cache_->drop(*this); }
    File(const File&) = delete;
    File& operator=(const File&) = delete;

   private:
    friend class MemoryCache;
    struct Entry {
      uint64_t offsetBytes;
      std::byte* memory;
      Slot* slot;
    };
    const std::shared_ptr<MemoryCache> cache_;
    Shard& shard_;  // its mutex guards what follows
    const uint64_t sizeBytes_;
    std::map<uint64_t, Entry> entries_;  // by their ends; they do not overlap
    // A pass ends when as many bytes have been missed as the file has.
    uint64_t passLeftBytes_ = 0;
    std::array<uint64_t, 3> passesBeganAt_{};  // the newest first
  };

  struct Block {
    FileRange range;
    std::shared_ptr<std::byte> memory;  // it is not evicted while a copy of this pointer exists
    Slot* slot = nullptr;
  };

  // Tests pass a directory that stands for the root of the file system.
  explicit MemoryCache(std::string root = "") : root_(std::move(root)) {}

  // 0 turns the cache off. Under strict overcommit, limitBytes() can be less.
  void setLimit(uint64_t bytes);
  bool isOn() const { return wantedBytes_ >= Segment::kBytes; }
  uint64_t limitBytes() const { return limitBytes_; }
  uint64_t usedBytes() const { return segmentsInUse_ * Segment::kBytes + entries_ * kEntryBytes; }
  uint64_t reclaimedBytes() const { return reclaimedBytes_; }  // by the kernel, in total

  // Data with a brief stay passes through a few segments, so the cache does not grow for it.
  enum class Stay : uint8_t { kLasting, kBrief };
  // Memory for the range or for a first part of it, if anything can be evicted.
  std::optional<Block> reserve(File& file, FileRange range, Stay stay = Stay::kLasting);
  // The block from reserve() has been filled. It is ignored if a part of its range is cached.
  void insert(File& file, const Block& block);

  // Removes what is cached from `ranges`. With `found`, this is a use and appends the blocks.
  void find(File& file, std::vector<FileRange>& ranges, std::vector<Block>* found = nullptr);
  // Call this before reading a block from find(). False: the kernel has reclaimed the memory, and
  // the block is no longer cached. It takes time, so hold no lock.
  bool secure(const Block& block);

  // Lets the kernel reclaim all but the most recently used memory of the file's shard. Call it
  // after each use, and hold no lock.
  static void trim(const File& file);
  // Returns unused memory and looks for reclaimed memory. Call it every 5 s from one thread.
  void tick();

 private:
  // Each shard fills a segment of its own, so there is only one for so much of the limit.
  static constexpr uint64_t kShardBytes = kGiB;
  // Idle segments of one shard that the kernel cannot reclaim yet.
  static constexpr size_t kDirtyMax = 8;
  static constexpr size_t kSegmentsPerMapping = 32, kCheckedPerTick = 256;
  static constexpr uint64_t kEntryBytes = 128;  // heap memory, which counts towards the limit
  static constexpr uint64_t kRecentShare = 16;
  static constexpr uint64_t kBriefShare = 256, kBriefSegmentsLeast = 8;
  // Under strict overcommit: the cache's part of the commit limit that all else leaves unused.
  static constexpr uint64_t kCommitShare = 4;
  // A segment is replaceable after so many times the limit were read without it, and after a pause
  // of all reading.
  static constexpr uint64_t kUnusedLimits = 16;
  static constexpr uint32_t kPauseTicks = 60;

  // By the time at which they entered the list. Equal times keep their order.
  using Slots = std::multimap<uint64_t, Slot*>;
  // A segment with the cache's records of it. The cache's mutex guards the list and `shard`.
  struct Slot {
    std::shared_ptr<Segment> segment;
    Slots* list = nullptr;
    Slots::iterator position = {};
    Shard* shard = nullptr;      // that has filled it last
    Stay stay = Stay::kLasting;  // set with `shard`
    std::atomic<uint64_t> usedAt{0};
    // By their keys in the files. The mutex of `shard` guards them.
    std::vector<std::pair<File*, uint64_t>> entries = {};
  };
  struct Open {
    Slot* slot = nullptr;  // is being filled, and has a pin for that
    size_t usedBytes = 0;
  };
  struct Shard {
    Mutex opening;  // before the cache's; held while a thread replaces an open segment
    Mutex mutex;    // after the cache's; a thread holds at most one
    std::array<Open, 2> open GUARDED_BY(mutex);  // by Stay
    std::vector<Slot*> dirty GUARDED_BY(mutex);  // used since they were made lazy; the oldest first
  };

  Shard& nextShard();
  void drop(File& file);
  void updateLimit();
  void discardFree();
  void checkSome();
  size_t recentMax() const;
  size_t briefMax() const;
  void makeBriefLazy();
  static Slot* firstUnpinned(const Slots& list);

  std::optional<Block> reserveInOpenSegment(File& file, FileRange range, Stay stay);
  bool openSegment(const File& file, Stay stay);
  void countMiss(File& file, uint64_t bytes);  // needs the mutex of the file's shard
  Block pinned(Shard& shard, Slot& slot, FileRange range, std::byte* memory) REQUIRES(shard.mutex);
  static void closeSegment(Open& open);
  static void makeIdleLazy(Shard& shard, size_t dirtyMax);

  Slot* takeSlot(Stay stay, uint64_t passesBeganAt) REQUIRES(mutex_);
  void retireOldBrief() REQUIRES(mutex_);
  bool addSlots() REQUIRES(mutex_);
  Slot* leastRecentlyUsed() REQUIRES(mutex_);
  bool evict(uint64_t passesBeganAt) REQUIRES(mutex_);
  void shrink() REQUIRES(mutex_);
  void retire(Slot& slot) REQUIRES(mutex_);
  bool retireIfEmpty(Slot& slot) REQUIRES(mutex_);
  void lose(Slot& slot) REQUIRES(mutex_);
  bool isInUse(const Slot& slot) const REQUIRES(mutex_) {
    return slot.list == &recent_ || slot.list == &main_ || slot.list == &brief_;
  }
  void moveTo(Slots& list, Slot& slot, uint64_t time) REQUIRES(mutex_);

  const std::string root_;
  std::atomic<uint64_t> wantedBytes_{0}, limitBytes_{0}, reclaimedBytes_{0};
  std::atomic<uint64_t> segmentsInUse_{0}, entries_{0}, filesCreated_{0};
  std::atomic<uint64_t> clock_{1};  // counts the bytes of hits and misses
  Stripes<Shard> shards_;

  Mutex mutex_;
  std::deque<Slot> slots_ GUARDED_BY(mutex_);
  Slots recent_ GUARDED_BY(mutex_);  // in the order of filling
  Slots main_ GUARDED_BY(mutex_);    // by their last use that leastRecentlyUsed() has seen
  Slots brief_ GUARDED_BY(mutex_);   // in the order of filling
  Slots free_ GUARDED_BY(mutex_);    // without entries, but still with memory
  Slots empty_ GUARDED_BY(mutex_);
  Slots discarding_ GUARDED_BY(mutex_);
  uint64_t clockAtTick_ GUARDED_BY(mutex_) = 0;
  uint64_t pausedAt_ GUARDED_BY(mutex_) = 0;
  uint32_t idleTicks_ GUARDED_BY(mutex_) = 0;
  size_t hand_ GUARDED_BY(mutex_) = 0;  // of checkSome()
};

}  // namespace trainfs::client
