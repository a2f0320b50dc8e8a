#include "mds/state/namespace/tiered_table.h"

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "mds/state/model/keys.h"
#include "trainfs/base/stable_sort.h"

namespace trainfs::mds {
namespace {

// Replicas must agree on these, so a change needs a feature level.
constexpr uint64_t kFirstTableTierEntries = 4096, kTableTierGrowth = 8;
constexpr size_t kTableChunksPerMove = 4, kTableChunksPerRun = 64;
constexpr InodeId kLastTableBound{UINT64_MAX};

TableTiers loadTableTiers(const View& view, TieredTable table) {
  const auto bytes = view.get(tableKey(table.id));
  return (bytes ? decodeTableTiers(*bytes) : std::nullopt).value_or(TableTiers{});
}

// Calls `visit(bound, bytes)` from the chunk that would have the inode, while it returns true.
void scanTableChunks(const View& view, TieredTable table, size_t tier, InodeId from, auto visit) {
  view.scan(tableChunkKey(table.id, tier, from), tableTierPrefix(table.id, tier),
            [&](std::string_view key, std::string_view bytes) {
              const auto chunk = parseTableChunkKey(key);
              return !chunk || visit(chunk->bound, bytes);
            });
}

class TieredTableWriter {
 public:
  TieredTableWriter(Txn& txn, TieredTable table)
      : txn_(txn), table_(table), tiers_(loadTableTiers(txn, table)) {}

  void put(const TableEntries& entries) {
    merge(0, entries);
    uint64_t limit = kFirstTableTierEntries;
    for (size_t tier = 0; tier + 1 < kTableTiers; ++tier, limit *= kTableTierGrowth)
      while (tiers_[tier].entries > limit) moveDown(tier);
    storeTiers();
  }

  void erase(InodeId inode) {
    bool wasFound = false;
    for (size_t tier = 0; tier < kTableTiers; ++tier) {
      if (tiers_[tier].entries == 0) continue;
      Run run;
      scanTableChunks(txn_, table_, tier, inode, [&](InodeId bound, std::string_view bytes) {
        const auto entry = seekInTableChunk(table_, bytes, inode);
        if (entry && entry->inode == inode) run.add(table_, bound, bytes);
        return false;
      });
      if (run.bounds.empty()) continue;
      wasFound = true;
      remove(tier, run);
      std::erase_if(run.entries, [&](const TableEntry& entry) { return entry.inode == inode; });
      write(tier, run.entries, run.bounds.back());
    }
    if (wasFound) storeTiers();
  }

  void dropMissingInodes(size_t tier, InodeId bound, std::string_view bytes) {
    Run run;
    run.add(table_, bound, bytes);
    remove(tier, run);
    std::erase_if(run.entries,
                  [&](const TableEntry& entry) { return !txn_.get(inodeKey(entry.inode)); });
    write(tier, run.entries, bound);
    storeTiers();
  }

 private:
  // Chunks that follow each other in a tier. A corrupt one counts as empty.
  struct Run {
    std::vector<InodeId> bounds;
    TableEntries entries;

    void add(TieredTable table, InodeId bound, std::string_view bytes) {
      bounds.push_back(bound);
      const auto added = decodeTableChunk(table, bound, bytes);
      if (added && (entries.empty() || entries.back().inode < added->front().inode))
        entries.insert(entries.end(), added->begin(), added->end());
    }
  };

  // Neighbouring chunks are rewritten together, which keeps them well filled.
  void merge(size_t tier, std::span<const TableEntry> newer) {
    while (!newer.empty()) {
      Run run;
      auto rest = newer.begin();
      scanTableChunks(txn_, table_, tier, rest->inode, [&](InodeId bound, std::string_view bytes) {
        if (rest->inode > bound) return false;
        run.add(table_, bound, bytes);
        rest = std::ranges::upper_bound(rest, newer.end(), bound, {}, &TableEntry::inode);
        return rest != newer.end() && run.bounds.size() < kTableChunksPerRun;
      });
      if (run.bounds.empty()) rest = newer.end();
      TableEntries merged;
      std::ranges::set_union(std::span(newer.begin(), rest), run.entries,
                             std::back_inserter(merged), {}, &TableEntry::inode,
                             &TableEntry::inode);
      remove(tier, run);
      write(tier, merged, run.bounds.empty() ? kLastTableBound : run.bounds.back());
      newer = {rest, newer.end()};
    }
  }

  // The cursor goes round, so it takes the range that has collected entries for the longest time.
  void moveDown(size_t tier) {
    auto& cursor = tiers_[tier].cursor;
    Run run;
    scanTableChunks(txn_, table_, tier, cursor, [&](InodeId bound, std::string_view bytes) {
      run.add(table_, bound, bytes);
      return run.bounds.size() < kTableChunksPerMove;
    });
    if (run.bounds.empty()) {
      // With no chunk at all, the count included a corrupt one.
      if (std::exchange(cursor, kNoInode) == kNoInode) tiers_[tier].entries = 0;
      return;
    }
    remove(tier, run);
    // The first chunk also has the few entries that have arrived behind the cursor. They stay.
    const auto due = std::ranges::lower_bound(run.entries, cursor, {}, &TableEntry::inode);
    write(tier, {run.entries.begin(), due}, {cursor.value - 1});
    merge(tier + 1, {due, run.entries.end()});
    cursor = {run.bounds.back().value + 1};  // wraps after the last bound
  }

  void remove(size_t tier, const Run& run) {
    for (const InodeId bound : run.bounds) txn_.erase(tableChunkKey(table_.id, tier, bound));
    tiers_[tier].entries -= std::min<uint64_t>(tiers_[tier].entries, run.entries.size());
  }

  // In chunks of equal size. The last one gets `lastBound`.
  void write(size_t tier, std::span<const TableEntry> entries, InodeId lastBound) {
    tiers_[tier].entries += entries.size();
    for (size_t left = (entries.size() + table_.chunkEntriesMax() - 1) / table_.chunkEntriesMax();
         left != 0; --left) {
      const auto chunk = entries.first(entries.size() / left);
      txn_.put(tableChunkKey(table_.id, tier, left == 1 ? lastBound : chunk.back().inode),
               encodeTableChunk(table_, chunk));
      entries = entries.subspan(chunk.size());
    }
  }

  void storeTiers() {
    if (std::ranges::all_of(tiers_, [](const TableTier& tier) { return tier.entries == 0; }))
      txn_.erase(tableKey(table_.id));
    else
      txn_.put(tableKey(table_.id), encodeTableTiers(tiers_));
  }

  Txn& txn_;
  TieredTable table_;
  TableTiers tiers_;
};

}  // namespace

std::optional<TableEntry> TableReader::find(InodeId inode) {
  if (!tiers_) tiers_ = loadTableTiers(view_, table_);
  const TableTiers& tiers = *tiers_;
  for (size_t tier = 0; tier < kTableTiers; ++tier) {
    if (tiers[tier].entries == 0) continue;
    if (const auto entry = findIn(tier, inode)) return entry;
  }
  return std::nullopt;
}

std::optional<TableEntry> TableReader::findIn(size_t tier, InodeId inode) {
  auto& chunk = chunks_[tier];
  if (inode < chunk.from || inode > chunk.to) {
    chunk = {.from = inode, .to = kLastTableBound};
    scanTableChunks(view_, table_, tier, inode, [&](InodeId bound, std::string_view bytes) {
      const auto first = seekInTableChunk(table_, bytes, kNoInode);
      chunk = {first ? std::min(inode, first->inode) : inode, bound, bytes};
      return false;
    });
  }
  const auto entry = seekInTableChunk(table_, chunk.bytes, inode);
  return entry && entry->inode == inode ? entry : std::nullopt;
}

void putInTable(Txn& txn, TieredTable table, TableEntries entries) {
  if (entries.empty()) return;
  std::ranges::reverse(entries);
  stableSort(entries, {}, &TableEntry::inode);
  entries.erase(std::ranges::unique(entries, {}, &TableEntry::inode).begin(), entries.end());
  TieredTableWriter(txn, table).put(entries);
}

void eraseFromTable(Txn& txn, TieredTable table, InodeId inode) {
  TieredTableWriter(txn, table).erase(inode);
}

void mendTableRecord(Txn& txn, std::string_view key, std::string_view value) {
  if (!entriesOfTableRecord(key, value)) return txn.erase(key);
  const auto chunk = parseTableChunkKey(key);
  for (const TieredTable table : kTieredTables)
    if (chunk && chunk->table == table.id)
      TieredTableWriter(txn, table).dropMissingInodes(chunk->tier, chunk->bound, value);
}

}  // namespace trainfs::mds
