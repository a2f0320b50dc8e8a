#include "mds/state/namespace/access_time_table.h"

#include <sys/stat.h>

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "mds/state/model/keys.h"

namespace trainfs::mds {
namespace {

// Replicas must agree on these, so a change needs a feature level.
constexpr uint64_t kFirstAccessTierEntries = 4096, kAccessTierGrowth = 8;
constexpr size_t kAccessChunksPerMove = 4, kAccessChunksPerRun = 64;
constexpr InodeId kLastAccessBound{UINT64_MAX};

AccessTiers loadAccessTiers(const View& view) {
  const auto bytes = view.get(kAccessTiersKey);
  return (bytes ? decodeAccessTiers(*bytes) : std::nullopt).value_or(AccessTiers{});
}

// Calls `visit(bound, bytes)` from the chunk that would have the inode, while it returns true.
void scanAccessChunks(const View& view, size_t tier, InodeId from, auto visit) {
  view.scan(accessChunkKey(tier, from), accessTierPrefix(tier),
            [&](std::string_view key, std::string_view bytes) {
              const auto bound = boundOfAccessChunkKey(key);
              return !bound || visit(*bound, bytes);
            });
}

class AccessTableWriter {
 public:
  explicit AccessTableWriter(Txn& txn) : txn_(txn), tiers_(loadAccessTiers(txn)) {}

  void put(const AccessEntries& entries) {
    merge(0, entries);
    uint64_t limit = kFirstAccessTierEntries;
    for (size_t tier = 0; tier + 1 < kAccessTiers; ++tier, limit *= kAccessTierGrowth)
      while (tiers_[tier].entries > limit) moveDown(tier);
    storeTiers();
  }

  void erase(InodeId inode) {
    bool wasFound = false;
    for (size_t tier = 0; tier < kAccessTiers; ++tier) {
      if (tiers_[tier].entries == 0) continue;
      Run run;
      scanAccessChunks(txn_, tier, inode, [&](InodeId bound, std::string_view bytes) {
        const auto entry = seekInAccessChunk(bytes, inode);
        if (entry && entry->inode == inode) run.add(bound, bytes);
        return false;
      });
      if (run.bounds.empty()) continue;
      wasFound = true;
      remove(tier, run);
      std::erase_if(run.entries, [&](const AccessEntry& entry) { return entry.inode == inode; });
      write(tier, run.entries, run.bounds.back());
    }
    if (wasFound) storeTiers();
  }

 private:
  // Chunks that follow each other in a tier. A corrupt one counts as empty.
  struct Run {
    std::vector<InodeId> bounds;
    AccessEntries entries;

    void add(InodeId bound, std::string_view bytes) {
      bounds.push_back(bound);
      const auto added = decodeAccessChunk(bound, bytes);
      if (added && (entries.empty() || entries.back().inode < added->front().inode))
        entries.insert(entries.end(), added->begin(), added->end());
    }
  };

  // Neighbouring chunks are rewritten together, which keeps them well filled.
  void merge(size_t tier, std::span<const AccessEntry> newer) {
    while (!newer.empty()) {
      Run run;
      auto rest = newer.begin();
      scanAccessChunks(txn_, tier, rest->inode, [&](InodeId bound, std::string_view bytes) {
        if (rest->inode > bound) return false;
        run.add(bound, bytes);
        rest = std::ranges::upper_bound(rest, newer.end(), bound, {}, &AccessEntry::inode);
        return rest != newer.end() && run.bounds.size() < kAccessChunksPerRun;
      });
      if (run.bounds.empty()) rest = newer.end();
      AccessEntries merged;
      std::ranges::set_union(std::span(newer.begin(), rest), run.entries,
                             std::back_inserter(merged), {}, &AccessEntry::inode,
                             &AccessEntry::inode);
      remove(tier, run);
      write(tier, merged, run.bounds.empty() ? kLastAccessBound : run.bounds.back());
      newer = {rest, newer.end()};
    }
  }

  // The cursor goes round, so it takes the range that has collected entries for the longest time.
  void moveDown(size_t tier) {
    auto& cursor = tiers_[tier].cursor;
    Run run;
    scanAccessChunks(txn_, tier, cursor, [&](InodeId bound, std::string_view bytes) {
      run.add(bound, bytes);
      return run.bounds.size() < kAccessChunksPerMove;
    });
    if (run.bounds.empty()) {
      // With no chunk at all, the count included a corrupt one.
      if (std::exchange(cursor, kNoInode) == kNoInode) tiers_[tier].entries = 0;
      return;
    }
    remove(tier, run);
    // The first chunk also has the few entries that have arrived behind the cursor. They stay.
    const auto due = std::ranges::lower_bound(run.entries, cursor, {}, &AccessEntry::inode);
    write(tier, {run.entries.begin(), due}, {cursor.value - 1});
    merge(tier + 1, {due, run.entries.end()});
    cursor = {run.bounds.back().value + 1};  // wraps after the last bound
  }

  void remove(size_t tier, const Run& run) {
    for (const InodeId bound : run.bounds) txn_.erase(accessChunkKey(tier, bound));
    tiers_[tier].entries -= std::min<uint64_t>(tiers_[tier].entries, run.entries.size());
  }

  // In chunks of equal size. The last one gets `lastBound`.
  void write(size_t tier, std::span<const AccessEntry> entries, InodeId lastBound) {
    tiers_[tier].entries += entries.size();
    for (size_t left = (entries.size() + kAccessChunkEntriesMax - 1) / kAccessChunkEntriesMax;
         left != 0; --left) {
      const auto chunk = entries.first(entries.size() / left);
      txn_.put(accessChunkKey(tier, left == 1 ? lastBound : chunk.back().inode),
               encodeAccessChunk(chunk));
      entries = entries.subspan(chunk.size());
    }
  }

  void storeTiers() {
    if (std::ranges::all_of(tiers_, [](const AccessTier& tier) { return tier.entries == 0; }))
      txn_.erase(kAccessTiersKey);
    else
      txn_.put(kAccessTiersKey, encodeAccessTiers(tiers_));
  }

  Txn& txn_;
  AccessTiers tiers_;
};

}  // namespace

Attributes AccessTimeReader::current(Attributes stored) {
  if (!S_ISREG(stored.mode)) return stored;
  if (!tiers_) tiers_ = loadAccessTiers(view_);
  const AccessTiers& tiers = *tiers_;
  for (size_t tier = 0; tier < kAccessTiers; ++tier) {
    const auto entry = tiers[tier].entries == 0 ? std::nullopt : findIn(tier, stored.inode);
    if (!entry) continue;
    stored.atime = std::max(stored.atime, entry->time());
    break;
  }
  return stored;
}

std::optional<AccessEntry> AccessTimeReader::findIn(size_t tier, InodeId inode) {
  auto& chunk = chunks_[tier];
  if (inode < chunk.from || inode > chunk.to) {
    chunk = {.from = inode, .to = kLastAccessBound};
    scanAccessChunks(view_, tier, inode, [&](InodeId bound, std::string_view bytes) {
      const auto first = seekInAccessChunk(bytes, kNoInode);
      chunk = {first ? std::min(inode, first->inode) : inode, bound, bytes};
      return false;
    });
  }
  const auto entry = seekInAccessChunk(chunk.bytes, inode);
  return entry && entry->inode == inode ? entry : std::nullopt;
}

void putAccessTimes(Txn& txn, AccessEntries entries) {
  if (entries.empty()) return;
  // Of several times for one file, the latest comes first and stays.
  std::ranges::sort(entries, {}, [](const AccessEntry& entry) {
    return std::pair(entry.inode.value, ~entry.nanoseconds);
  });
  entries.erase(std::ranges::unique(entries, {}, &AccessEntry::inode).begin(), entries.end());
  AccessTableWriter(txn).put(entries);
}

void eraseAccessTime(Txn& txn, const Attributes& inode) {
  if (S_ISREG(inode.mode)) AccessTableWriter(txn).erase(inode.inode);
}

}  // namespace trainfs::mds
