#include "mds/state/model/access_time_records.h"

#include "mds/state/model/keys.h"
#include "mds/state/model/records.h"
#include "trainfs/base/codec.h"

namespace trainfs::mds {
namespace {

constexpr uint8_t kAccessTiersVersion = 1;
constexpr size_t kAccessEntryBytes = 16;

AccessEntry accessEntryAt(std::string_view bytes, size_t index) {
  Reader reader(bytes.substr(index * kAccessEntryBytes));
  return {.inode = {reader.get<uint64_t>()}, .nanoseconds = reader.get<uint64_t>()};
}

}  // namespace

std::string encodeAccessTiers(const AccessTiers& tiers) {
  Writer writer;
  writer.put(kAccessTiersVersion);
  for (const auto& tier : tiers) writer.put(tier.entries).put(tier.cursor.value);
  return writer.take();
}

std::optional<AccessTiers> decodeAccessTiers(std::string_view bytes) {
  Reader reader(bytes);
  const auto version = reader.get<uint8_t>();
  AccessTiers tiers;
  for (auto& tier : tiers)
    tier = {.entries = reader.get<uint64_t>(), .cursor = {reader.get<uint64_t>()}};
  if (version != kAccessTiersVersion || !reader.finished()) return std::nullopt;
  return tiers;
}

std::optional<AccessEntry> AccessEntry::of(InodeId inode, Time time) {
  const auto seconds = static_cast<uint64_t>(time.seconds);
  if (seconds >= UINT64_MAX / kNanosecondsPerSecond) return std::nullopt;
  return AccessEntry{inode, (seconds * kNanosecondsPerSecond) + time.nanoseconds};
}

Time AccessEntry::time() const {
  return {static_cast<int64_t>(nanoseconds / kNanosecondsPerSecond),
          static_cast<uint32_t>(nanoseconds % kNanosecondsPerSecond)};
}

std::string encodeAccessChunk(std::span<const AccessEntry> entries) {
  Writer writer;
  for (const auto& entry : entries) writer.put(entry.inode.value).put(entry.nanoseconds);
  return writer.take();
}

std::optional<AccessEntries> decodeAccessChunk(InodeId bound, std::string_view bytes) {
  const size_t count = bytes.size() / kAccessEntryBytes;
  if (bytes.size() % kAccessEntryBytes != 0 || count == 0 || count > kAccessChunkEntriesMax)
    return std::nullopt;
  AccessEntries entries(count);
  for (size_t i = 0; i < count; ++i) {
    entries[i] = accessEntryAt(bytes, i);
    if (i != 0 && entries[i].inode <= entries[i - 1].inode) return std::nullopt;
  }
  if (entries.back().inode > bound) return std::nullopt;
  return entries;
}

std::optional<AccessEntry> seekInAccessChunk(std::string_view bytes, InodeId inode) {
  const size_t count = bytes.size() / kAccessEntryBytes;
  size_t low = 0;
  for (size_t high = count; low < high;) {
    const size_t middle = (low + high) / 2;
    if (accessEntryAt(bytes, middle).inode < inode)
      low = middle + 1;
    else
      high = middle;
  }
  if (low == count) return std::nullopt;
  return accessEntryAt(bytes, low);
}

bool isAccessRecordIntact(std::string_view key, std::string_view value) {
  if (key == kAccessTiersKey) return decodeAccessTiers(value).has_value();
  const auto bound = boundOfAccessChunkKey(key);
  return bound && static_cast<uint8_t>(key[1]) < kAccessTiers && decodeAccessChunk(*bound, value);
}

}  // namespace trainfs::mds
