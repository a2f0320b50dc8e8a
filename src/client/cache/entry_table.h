// The directory entries that this client may use under its delegations, positive and negative. It
// answers lookups on kernels that do not cache entries, and after the kernel has evicted them.
// Inodes has the attributes. Thread-safe.
//
// Requests and events carry stamps from the clock of Inodes. The table refuses a reply that a
// recall or one of this client's mutations has overtaken.
#pragma once

#include <array>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <list>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_map>
#include <unordered_set>
#include <utility>
#include <vector>

#include "client/base/striped_mutex.h"
#include "client/base/striped_queue.h"
#include "client/cache/entry_names.h"
#include "client/cache/inode.h"
#include "trainfs/types.h"

namespace trainfs::client {

class EntryTable {
 public:
  using Clock = std::chrono::steady_clock;

  // Entries and directories together.
  static constexpr size_t kLimitDefault = 2 * 1024 * 1024;
  // A directory drops a sixteenth of its negative entries when it has this many.
  static constexpr size_t kNegativeMax = 16 * 1024;
  // A directory is idle after this many calls of tick() without a use.
  static constexpr uint32_t kIdleTicks = 12;
  // A released directory is evicted after this many.
  static constexpr uint32_t kReleasedTicks = 2;

  struct Target {
    InodeId inode;            // kNoInode: the name does not exist
    bool foreign = false;     // see LookedUp::foreignFile
    bool prefetched = false;  // it came with a page, and find() has not returned it before
  };
  struct Found {
    Target target;
    Clock::time_point quietSince;  // no entry of the directory was recalled or changed since
  };

  // `onDropped` gets the inode of each positive entry that leaves the table, except by clear(). It
  // runs without the table's lock.
  explicit EntryTable(std::function<void(InodeId)> onDropped) : onDropped_(std::move(onDropped)) {}
  void setLimit(size_t limit);

  std::optional<Found> find(EntryName entry);
  // Unlike find(), this does not count as a use, and knows only stored entries.
  bool has(EntryName entry);
  // Stores a reply that the MDS has allowed to be cached, and evicts another entry if the table is
  // full. Returns false if the reply may be stale.
  bool put(EntryName entry, Target target, Instant askedAt);
  // This client has created the directory and may cache that it is empty. Names that the table
  // lacks there do not exist, for as long as it learns of every new one. It never concludes that
  // for kSnapshotsName.
  void putEmpty(InodeId directory, Instant askedAt);
  // The same for a directory that a listing has shown to have only `names`, if the table has them.
  void putComplete(InodeId directory, const std::vector<std::string_view>& names, Instant askedAt);
  // The same for a directory of any size, without its entries. `listed` has hashOfName() of every
  // name in a listing that began after beginCensus(), in order. Only those names remain unknown.
  uint64_t beginCensus(InodeId directory);
  void endCensus(InodeId directory, uint64_t census, std::vector<uint32_t> listed);
  static uint32_t hashOfName(std::string_view name) { return NameHash{}(name); }
  // After endChange(), if this client has removed the name under a delegation.
  void putRemoved(EntryName entry, Instant askedAt);
  // The positive entries that the table has of a directory.
  size_t countOf(InodeId directory);
  // True if the table has all entries of the directory, and there is none.
  bool isKnownEmpty(InodeId directory);
  std::vector<InodeId> inodesOf(InodeId directory, size_t most);

  // An empty name means all entries of the directory.
  void recall(EntryName entry, Instant now);
  void clear(Instant now);

  // The MDS recalls nothing for this client's own mutations. Between these two calls the table
  // neither has nor accepts the entry. `result` is what the name leads to afterwards, if that is
  // known and may be cached. endChange() returns true if the table now has that result.
  void beginChange(EntryName entry);
  bool endChange(EntryName entry, std::optional<InodeId> result, Instant askedAt, Instant now);

  // How many new entries would displace none of a directory in use.
  size_t room() const;
  bool hasRoomFor(size_t entries) const { return entries <= room(); }
  // The upper cache has evicted the directory. Its entries follow unless they are used again soon.
  void release(InodeId id);
  void tick();
  size_t size() const;

 private:
  static constexpr size_t kStampSlots = 4096;  // names share slots, which only refuses more replies
  static constexpr size_t kVictimsMax = 16;    // directories that an eviction chooses from
  static constexpr size_t kUsedPerStripeMax = 256;
  static constexpr size_t kHashesPerEntry = 16;  // take about the same memory

  struct NameHash {
    using is_transparent = void;
    size_t operator()(std::string_view name) const { return std::hash<std::string_view>{}(name); }
  };
  // Lookups change the atomic fields under the shared lock.
  struct Slot {
    explicit Slot(Target target)
        : inode(target.inode), foreign(target.foreign), prefetched(target.prefetched) {}
    Target use() const;
    bool spare() const;  // for sweepBucket()

    InodeId inode;
    bool foreign;
    mutable std::atomic<bool> prefetched;
    mutable std::atomic<uint8_t> uses{0};
  };
  using Entries = std::unordered_map<std::string, Slot, NameHash, std::equal_to<>>;
  struct Directory {
    InodeId id;
    Clock::time_point quietSince;
    // By ticks_. Lookups change it under the shared lock.
    mutable std::atomic<uint32_t> usedAt{0};
    bool complete = false;  // every name that a listing has is in `entries`, `listed` or changes_
    bool released = false;  // and not used since
    size_t negative = 0;
    size_t hand = 0;  // for sweepBucket()
    Entries entries = {};
    uint64_t census = 0;  // in progress; whatever ends `complete` cancels it
    std::vector<uint32_t> listed = {};
  };
  using Directories = std::list<Directory>;
  struct Change {
    uint32_t count = 0;
    bool overlapped = false;  // replies do not tell in which order the MDS has applied them
  };
  using Dropped = std::vector<InodeId>;

  static size_t slotOf(EntryName entry);
  void report(const Dropped& dropped) const;
  void report(const Directories& gone) const;
  // These need mutex_.
  std::optional<Found> findIn(const Directory& directory, EntryName entry) const;
  void setComplete(Directory& directory, bool complete, std::vector<uint32_t> listed = {});
  void moveOut(InodeId id, Directories& gone);
  bool isRecalledSince(EntryName entry, Instant askedAt) const;
  bool isChanging(EntryName entry) const;
  bool isIdle(const Directory& directory) const { return ticks_ - directory.usedAt >= kIdleTicks; }
  Directory* directoryOf(InodeId id);
  Directory& use(InodeId id);
  void reorderUsed();
  void insert(EntryName entry, Target target, Dropped& dropped);
  void erase(Directory& directory, Entries::iterator entry, Dropped& dropped);
  void unsettle(Directory& directory, std::string_view name, Dropped& dropped);
  void dropNegatives(Directory& directory, Dropped& dropped);
  Directories::iterator chooseVictim();
  void shrinkTo(size_t size, Dropped& dropped);

  const std::function<void(InodeId)> onDropped_;
  mutable StripedMutex mutex_;
  Directories directories_;     // the most recently used one first, to within a tick
  StripedQueue<InodeId> used_;  // directories that have yet to move to the front
  std::unordered_map<InodeId, Directories::iterator> index_;
  std::unordered_set<InodeId> released_;  // may also name directories that were used since
  size_t size_ = 0;
  size_t limit_ = kLimitDefault;
  uint32_t ticks_ = 0;
  uint64_t censuses_ = 0;
  std::map<std::pair<InodeId, std::string>, Change> changes_;  // one per mutation in flight
  std::array<Instant, kStampSlots> recalledAt_{};
  std::array<Instant, kStampSlots> changedAt_{};
  Instant clearedAt_ = 0;
  Instant lastRecallAt_ = 0;
};

}  // namespace trainfs::client
