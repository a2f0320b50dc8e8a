// The content of a disk cache: versions of files, in entries of up to kChunkBytes. It returns only
// data whose checksum matches the requested version, so neither a crash nor a race can make it
// return wrong data. Thread-safe. Calls block on the disk unless they say otherwise.
//
// A range begins at a multiple of kCacheBlockBytes, and ends at one or at the end of the file.
#pragma once

#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>

#include "client/disk_cache/cache_directory.h"
#include "client/disk_cache/reuse_tracker.h"
#include "client/disk_cache/shards.h"

namespace trainfs::client::disk {

// Since the mount.
struct CacheCounters {
  std::atomic<uint64_t> hitBytes{0}, missBytes{0};  // of reads that the cache could have served
  std::atomic<uint64_t> storedBytes{0}, evictedBytes{0};
  std::atomic<uint64_t> skippedBytes{0};  // not stored because the disk was too slow
  std::atomic<uint64_t> checksumErrors{0}, ioErrors{0}, timeouts{0};
};

class EntryStore {
 public:
  EntryStore(CacheDirectory directory, std::shared_ptr<CacheCounters> counters);

  // These do not block.
  ReuseTracker& reuse() { return reuse_; }
  const Shards& shards() const { return shards_; }
  uint64_t capacityBytes() const { return directory_.capacityBytes(); }

  struct Loaded {
    FileRange missing;     // from the first to the last block that is not cached; may be empty
    bool repairs = false;  // an entry is stale, corrupt or pinned: store the data in any case
  };
  enum class Purpose : uint8_t { kRead, kWarmup };
  // Fills `into`, which is as long as the range, outside of what is missing.
  Loaded load(const FileVersion& file, FileRange range, std::byte* into, Purpose purpose);
  // ENOSPC: no entry that was last used before `evictBefore` is left to make room.
  Status store(const FileVersion& file, FileRange range, const std::byte* data,
               uint64_t evictBefore, Purpose purpose);

  struct Presence {
    uint64_t bytes = 0;
    bool pinned = false;
  };
  // Does not verify the data.
  Presence query(const FileVersion& file, uint64_t chunk);
  // These return the entry's bytes on the disk if they have changed it, and otherwise 0. ENOENT:
  // there is none.
  Result<uint64_t> setPinned(InodeId inode, uint64_t chunk, bool pinned);
  Result<uint64_t> drop(InodeId inode, uint64_t chunk, bool evenIfPinned);  // or EPERM
  uint64_t unpinShard(uint32_t shard);
  uint64_t dropShard(uint32_t shard);

  // One thread at a time calls the following.

  // Follows the disk's free space, recounts after a crash, and saves the state now and then.
  // Returns true if work is left after `budget`.
  Result<bool> maintain(std::chrono::milliseconds budget);
  // `last`: nothing changes after this.
  Status save(bool last);

 private:
  struct Part;
  EntryStore(CacheDirectory& directory, SavedState state, std::shared_ptr<CacheCounters> counters);
  Part partAt(const FileVersion& file, FileRange range, uint64_t offset) const;
  void loadPart(const Part& part, std::byte* into, Purpose purpose, Loaded& loaded);
  void verify(const Part& part, std::string_view head, std::span<const std::byte> data,
              Loaded& loaded);
  Status storePart(const Part& part, const std::byte* data);
  Status writeEntry(const Part& part, int entry, bool fresh, const std::byte* data);

  const std::shared_ptr<CacheCounters> counters_;
  CacheDirectory directory_;
  const uint64_t fileSystem_;
  Shards shards_;
  ReuseTracker reuse_;
  uint32_t uncounted_;  // the shards below this may have another usage than shards_ says
  std::atomic<bool> changed_{true};  // since the state was saved
  std::chrono::steady_clock::time_point nextSave_;
};

}  // namespace trainfs::client::disk
