// File data in the client's memory, for reads that bypass the kernel's page cache. It stores byte
// ranges of immutable contents; ReadAhead decides what is stored and how long it is valid.
// docs/design/caching.md explains the eviction. Thread-safe, and it calls no other part.
#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <list>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

#include "client/memory_cache/segment.h"
#include "trainfs/types.h"

namespace trainfs::client {

class MemoryCache {
  struct Slot;

 public:
  // The cached ranges of one version of a file. They leave the cache with this object.
  class File {
   public:
    File(std::shared_ptr<MemoryCache> cache, uint64_t sizeBytes)
        : cache_(std::move(cache)), sizeBytes_(sizeBytes) {}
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
  uint64_t usedBytes() const { return usedBytes_; }
  uint64_t reclaimedBytes() const { return reclaimedBytes_; }  // by the kernel, in total

  // Memory for the range or for a first part of it, if anything can be evicted.
  std::optional<Block> reserve(File& file, FileRange range);
  // The block from reserve() has been filled. It is ignored if a part of its range is cached.
  void insert(File& file, const Block& block);

  // Removes what is cached from `ranges`. With `found`, this is a use and appends the blocks.
  void find(File& file, std::vector<FileRange>& ranges, std::vector<Block>* found = nullptr);
  // Call this before reading a block from find(). False: the kernel has reclaimed the memory, and
  // the block is no longer cached. It takes time, so hold no lock.
  bool secure(const Block& block);

  // Lets the kernel reclaim all but the most recently used memory. Call it after each use, and
  // hold no lock.
  void trim();
  // Returns unused memory and looks for reclaimed memory. Call it every 5 s from one thread.
  void tick();

 private:
  // Idle segments that the kernel cannot reclaim yet.
  static constexpr size_t kDirtyMax = 8;
  static constexpr size_t kSegmentsPerMapping = 32, kCheckedPerTick = 256;
  static constexpr uint64_t kEntryBytes = 128;  // heap memory, which counts towards the limit
  static constexpr uint64_t kRecentShare = 16;
  // Under strict overcommit: the cache's part of the commit limit that all else leaves unused.
  static constexpr uint64_t kCommitShare = 4;
  // A segment is replaceable after so many times the limit were read without it, and after a pause
  // of all reading.
  static constexpr uint64_t kUnusedLimits = 16;
  static constexpr uint32_t kPauseTicks = 60;

  using Slots = std::list<Slot*>;
  // A segment with the cache's records of it.
  struct Slot {
    std::shared_ptr<Segment> segment;
    Slots* list = nullptr;
    Slots::iterator position = {};
    uint64_t usedAt = 0;
    bool dirty = false;                                    // it is in dirty_
    std::vector<std::pair<File*, uint64_t>> entries = {};  // by their keys in the files
  };

  void drop(File& file);
  void updateLimit();
  void discardFree();
  void checkSome();

  // These need the mutex.
  Block pinned(Slot& slot, FileRange range, std::byte* memory);
  bool openSegment(const File& file);
  void closeSegment();
  bool addSlots();
  bool evictFor(const File& file);
  void shrink();
  void retire(Slot& slot);
  void lose(Slot& slot);
  bool isInUse(const Slot& slot) const { return slot.list == &recent_ || slot.list == &main_; }
  void moveTo(Slots& list, Slot& slot);
  void updateUsedBytes();
  size_t recentMax() const;
  static Slot* firstUnpinned(const Slots& list);

  const std::string root_;
  std::atomic<uint64_t> wantedBytes_{0}, limitBytes_{0}, usedBytes_{0}, reclaimedBytes_{0};
  std::mutex mutex_;
  std::deque<Slot> slots_;
  Slots recent_;  // in the order of filling
  Slots main_;    // the least recently used first
  Slots free_;    // without entries, but still with memory
  Slots empty_, discarding_;
  std::deque<Slot*> dirty_;
  std::atomic<bool> needsTrim_{false};  // false: dirty_ is within its limit
  Slot* open_ = nullptr;                // is being filled, and has a pin for that
  size_t openUsedBytes_ = 0;
  uint64_t entries_ = 0;
  uint64_t clock_ = 1;  // counts the bytes of hits and misses
  uint64_t clockAtTick_ = 0, pausedAt_ = 0;
  uint32_t idleTicks_ = 0;
  size_t hand_ = 0;  // of checkSome()
};

}  // namespace trainfs::client
