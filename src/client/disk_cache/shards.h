// The space of a disk cache: how much each shard (a directory of entries) holds, and which entries
// go when room is needed. Memory does not grow with the number of entries: an entry's own mtime is
// its last use on the cache's clock, and its mode says whether it is pinned.
// Thread-safe. All but total(), perShard() and mayAdmit() block on the disk.
#pragma once

#include <sys/stat.h>

#include <array>
#include <atomic>
#include <cstdint>
#include <functional>
#include <mutex>
#include <string>
#include <vector>

#include "client/disk_cache/cache_format.h"
#include "client/disk_cache/reuse_tracker.h"

namespace trainfs::client::disk {

inline constexpr mode_t kEntryMode = 0600;
inline constexpr mode_t kPinnedMode = kEntryMode | S_ISVTX;

inline bool isPinned(const struct stat& entry) {
  return (entry.st_mode & S_ISVTX) != 0;
}
Usage usageOf(const struct stat& entry);
uint64_t lastUseOf(const struct stat& entry);
void setLastUse(int entry, uint64_t time);

class Shards {
 public:
  // `entries` and `evictedBytes` must outlive this object.
  Shards(int entries, std::vector<Usage> usage, uint32_t nextShard,
         std::atomic<uint64_t>& evictedBytes);

  uint32_t count() const { return count_; }
  uint32_t nextShard() const { return nextShard_; }
  Usage total() const;
  std::vector<Usage> perShard() const;
  uint64_t limitBytes() const { return limitBytes_; }
  void setLimit(uint64_t bytes) { limitBytes_ = bytes; }

  // Whoever changes an entry holds its shard's lock, and then calls account().
  std::unique_lock<std::mutex> lock(uint32_t shard) {
    return std::unique_lock(locks_[shard % locks_.size()]);
  }
  void account(uint32_t shard, Usage before, Usage after);

  // False if reserve() would certainly fail.
  bool mayAdmit(uint64_t bytes, uint64_t evictBefore) const;
  // Evicts entries that were last used before that time, until `bytes` more fit. After success the
  // caller must release() them. It searches up to `searches` samples of entries that have no
  // victim. The caller holds no shard's lock.
  bool reserve(uint64_t bytes, uint64_t evictBefore, int searches);
  void release(uint64_t bytes) { reservedBytes_ -= bytes; }
  // Evicts one entry if the cache is above its limit. Returns false if there was nothing to do.
  bool shrink();

  // Visits each entry under the shard's lock, and corrects the shard's usage. `visit` returns what
  // the entry uses after it.
  using Visitor = std::function<Usage(int directory, const char* name, const struct stat& entry)>;
  void scan(uint32_t shard, const Visitor& visit);

 private:
  struct Victim {
    uint64_t lastUse;
    uint32_t shard;
    std::string name;
  };

  bool fits(uint64_t bytes) const { return total().bytes + reservedBytes_ + bytes <= limitBytes_; }
  // These need evictionMutex_.
  bool evictOne(uint64_t evictBefore, int searches);
  void findVictims();
  bool evict(const Victim& victim);

  const int entries_;
  const uint32_t count_;
  std::atomic<uint64_t>& evictedBytes_;
  std::atomic<uint64_t> limitBytes_{0}, reservedBytes_{0};

  std::mutex evictionMutex_;     // before a shard's lock
  std::vector<Victim> victims_;  // the oldest is last
  bool searchAgain_ = true;      // other shards may have older entries than victims_
  std::atomic<uint32_t> nextShard_;
  std::atomic<uint64_t> noVictimBefore_{0};

  std::array<std::mutex, 256> locks_;
  mutable std::mutex usageMutex_;  // never held during disk I/O
  std::vector<Usage> usage_;
  Usage total_;
};

}  // namespace trainfs::client::disk
