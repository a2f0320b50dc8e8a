// Small values that reads give to files, from kLevelScale on. With a record for each file, a
// shuffled epoch would dirty one page for each. A tiered table is a log-structured merge tree
// within the store instead: a batch goes into a small tier, and a full tier moves a range of inodes
// into the next, which is eight times as large. Each page that is written thus takes many entries.
//
// A file's value is that in the first tier that has the file. All state is in the store, so
// replicas, checkpoints and restarts need nothing else.
#pragma once

#include <array>
#include <optional>
#include <string_view>

#include "mds/state/model/table_records.h"
#include "mds/state/store/store.h"
#include "trainfs/types.h"

namespace trainfs::mds {

// Remembers the last chunk of each tier, which speeds up listings and scans. The view must not
// change while the reader exists.
class TableReader {
 public:
  TableReader(const View& view, TieredTable table) : view_(view), table_(table) {}

  std::optional<TableEntry> find(InodeId inode);

 private:
  struct Chunk {
    InodeId from{1}, to{0};  // no other chunk of its tier has these inodes
    std::string_view bytes;
  };
  std::optional<TableEntry> findIn(size_t tier, InodeId inode);

  const View& view_;
  TieredTable table_;
  std::optional<TableTiers> tiers_;
  std::array<Chunk, kTableTiers> chunks_;
};

// Of several entries for one inode, the last counts.
void putInTable(Txn& txn, TieredTable table, TableEntries entries);
void eraseFromTable(Txn& txn, TieredTable table, InodeId inode);
// Erases a corrupt record, or the entries of missing inodes in a chunk.
void mendTableRecord(Txn& txn, std::string_view key, std::string_view value);

}  // namespace trainfs::mds
