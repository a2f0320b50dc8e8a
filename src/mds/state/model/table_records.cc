#include "mds/state/model/table_records.h"

#include "mds/state/model/keys.h"
#include "trainfs/base/codec.h"

namespace trainfs::mds {
namespace {

constexpr uint8_t kTableTiersVersion = 1;

InodeId tableInodeAt(TieredTable table, std::string_view bytes, size_t index) {
  return {Reader(bytes.substr(index * table.entryBytes())).get<uint64_t>()};
}

TableEntry tableEntryAt(TieredTable table, std::string_view bytes, size_t index) {
  const size_t valueAt = (index * table.entryBytes()) + sizeof(uint64_t);
  return TableEntry::of(tableInodeAt(table, bytes, index), bytes.substr(valueAt, table.valueBytes));
}

}  // namespace

std::string encodeTableTiers(const TableTiers& tiers) {
  Writer writer;
  writer.put(kTableTiersVersion);
  for (const auto& tier : tiers) writer.put(tier.entries).put(tier.cursor.value);
  return writer.take();
}

std::optional<TableTiers> decodeTableTiers(std::string_view bytes) {
  Reader reader(bytes);
  const auto version = reader.get<uint8_t>();
  TableTiers tiers;
  for (auto& tier : tiers)
    tier = {.entries = reader.get<uint64_t>(), .cursor = {reader.get<uint64_t>()}};
  if (version != kTableTiersVersion || !reader.finished()) return std::nullopt;
  return tiers;
}

TableEntry TableEntry::of(InodeId inode, std::string_view value) {
  TableEntry entry{.inode = inode};
  value.copy(entry.value.data(), entry.value.size());
  return entry;
}

std::string encodeTableChunk(TieredTable table, std::span<const TableEntry> entries) {
  std::string bytes;
  bytes.reserve(entries.size() * table.entryBytes());
  for (const auto& entry : entries) {
    // Little-endian, as codec.h asserts.
    bytes.append(reinterpret_cast<const char*>(&entry.inode.value), sizeof(uint64_t));
    bytes.append(entry.value.data(), table.valueBytes);
  }
  return bytes;
}

std::optional<TableEntries> decodeTableChunk(TieredTable table, InodeId bound,
                                             std::string_view bytes) {
  const size_t count = bytes.size() / table.entryBytes();
  if (bytes.size() % table.entryBytes() != 0 || count == 0 || count > table.chunkEntriesMax())
    return std::nullopt;
  TableEntries entries(count);
  for (size_t i = 0; i < count; ++i) {
    entries[i] = tableEntryAt(table, bytes, i);
    if (i != 0 && entries[i].inode <= entries[i - 1].inode) return std::nullopt;
  }
  if (entries.back().inode > bound) return std::nullopt;
  return entries;
}

std::optional<TableEntry> seekInTableChunk(TieredTable table, std::string_view bytes,
                                           InodeId inode) {
  const size_t count = bytes.size() / table.entryBytes();
  size_t low = 0;
  for (size_t high = count; low < high;) {
    const size_t middle = (low + high) / 2;
    if (tableInodeAt(table, bytes, middle) < inode)
      low = middle + 1;
    else
      high = middle;
  }
  if (low == count) return std::nullopt;
  return tableEntryAt(table, bytes, low);
}

std::optional<TableEntries> entriesOfTableRecord(std::string_view key, std::string_view value) {
  const auto chunk = parseTableChunkKey(key);
  for (const TieredTable table : kTieredTables) {
    if (key == tableKey(table.id) && decodeTableTiers(value)) return TableEntries{};
    if (chunk && chunk->table == table.id && chunk->tier < kTableTiers)
      return decodeTableChunk(table, chunk->bound, value);
  }
  return std::nullopt;
}

}  // namespace trainfs::mds
