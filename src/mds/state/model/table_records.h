// The records of the tiered tables: docs/formats/mdt.md, "Tiered tables". Pure. Corrupt records do
// not throw, because neither an access time nor heat is worth a failed request.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "trainfs/types.h"

namespace trainfs::mds {

inline constexpr size_t kTableTiers = 8, kTableValueBytesMax = 25;
inline constexpr size_t kTableChunkBytesMax = 4080;  // fills one overflow page of LMDB

// A map from inodes to values of one size.
struct TieredTable {
  char id = 0;  // in its keys
  size_t valueBytes = 0;

  constexpr size_t entryBytes() const { return sizeof(uint64_t) + valueBytes; }
  constexpr size_t chunkEntriesMax() const { return kTableChunkBytesMax / entryBytes(); }
};
inline constexpr TieredTable kAccessTimeTable{'a', 8}, kFileHeatTable{'h', 25};
inline constexpr std::array kTieredTables{kAccessTimeTable, kFileHeatTable};

struct TableTier {
  uint64_t entries = 0;
  InodeId cursor;  // the next merge into the following tier starts here
};
using TableTiers = std::array<TableTier, kTableTiers>;
std::string encodeTableTiers(const TableTiers& tiers);
std::optional<TableTiers> decodeTableTiers(std::string_view bytes);

struct TableEntry {
  InodeId inode;
  std::array<char, kTableValueBytesMax> value{};  // a table stores the first `valueBytes`

  static TableEntry of(InodeId inode, std::string_view value);
};
using TableEntries = std::vector<TableEntry>;

// A chunk is sorted by inode, and has each inode once.
std::string encodeTableChunk(TieredTable table, std::span<const TableEntry> entries);
// `bound` is the inode in the chunk's key.
std::optional<TableEntries> decodeTableChunk(TieredTable table, InodeId bound,
                                             std::string_view bytes);
// The first entry that is not before the inode. It does not check the whole chunk.
std::optional<TableEntry> seekInTableChunk(TieredTable table, std::string_view bytes,
                                           InodeId inode);

// For any key that starts with kTablesPrefix. The record of a table's tiers has no entries.
// Nothing: the record is corrupt.
std::optional<TableEntries> entriesOfTableRecord(std::string_view key, std::string_view value);

}  // namespace trainfs::mds
