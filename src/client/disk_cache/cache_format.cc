#include "client/disk_cache/cache_format.h"

#include <spdlog/fmt/fmt.h>
#include <xxhash.h>

#include <algorithm>
#include <bit>

#include "trainfs/base/codec.h"
#include "trainfs/protocol/bulk.h"

namespace trainfs::client::disk {

namespace {

constexpr uint32_t kEntryMagic = 0x45434454;  // "TDCE"
constexpr uint32_t kStateMagic = 0x53434454;  // "TDCS"
constexpr uint64_t kPackedBytesMax = 64 * kKiB;
constexpr uint64_t kShardBytesMax = uint64_t{1} << 46;  // so that no sum of all shards overflows

uint64_t hashOfBytes(std::string_view bytes) {
  return XXH3_64bits(bytes.data(), bytes.size());
}

template <size_t Count>
uint64_t hashOfWords(const std::array<uint64_t, Count>& words) {
  return XXH3_64bits(words.data(), sizeof words);
}

std::string withChecksum(std::string bytes) {
  bytes += Writer().put(hashOfBytes(bytes)).take();
  return bytes;
}

bool endsWithChecksum(std::string_view bytes) {
  if (bytes.size() < sizeof(uint64_t)) return false;
  const size_t covered = bytes.size() - sizeof(uint64_t);
  return Reader(bytes.substr(covered)).get<uint64_t>() == hashOfBytes(bytes.substr(0, covered));
}

}  // namespace

uint64_t fileSystemHash(std::string_view name, std::string_view uuid) {
  return hashOfBytes(Writer().putString(name).putString(uuid).take());
}

FileVersion makeFileVersion(uint64_t fileSystem, const Attributes& attributes,
                            uint32_t layoutGeneration) {
  auto seconds = [](Time time) { return static_cast<uint64_t>(time.seconds); };
  const std::array<uint64_t, 11> words = {fileSystem,
                                          attributes.inode.value,
                                          layoutGeneration,
                                          attributes.sizeBytes,
                                          attributes.settings,
                                          seconds(attributes.btime),
                                          attributes.btime.nanoseconds,
                                          seconds(attributes.mtime),
                                          attributes.mtime.nanoseconds,
                                          seconds(attributes.ctime),
                                          attributes.ctime.nanoseconds};
  const auto stamp = XXH3_128bits(words.data(), sizeof words);
  return {attributes.inode, attributes.sizeBytes, {stamp.low64, stamp.high64}};
}

std::string shardName(uint32_t shard) {
  return fmt::format("{:04x}", shard);
}

EntryPath entryPath(InodeId inode, uint64_t chunk, uint32_t shards) {
  const auto shard = static_cast<uint32_t>(hashOfWords(std::array{inode.value, chunk}) % shards);
  return {shard, fmt::format("{:04x}/{:x}.{:x}", shard, inode.value, chunk)};
}

EntryFormat::EntryFormat(const FileVersion& file, uint64_t chunk)
    : dataBytes_(std::min(kChunkBytes, file.sizeBytes - (chunk * kChunkBytes))),
      header_(withChecksum(Writer()
                               .put(kEntryMagic)
                               .put(kFormatVersion)
                               .put(file.inode.value)
                               .put(chunk)
                               .put(file.stamp[0])
                               .put(file.stamp[1])
                               .take())),
      headerChecksum_(
          Reader(header().substr(kEntryHeaderBytes - sizeof(uint64_t))).get<uint64_t>()) {}

// Padding would double the space of a tiny file.
uint64_t EntryFormat::dataOffset() const {
  const uint64_t end = checksumOffset(blocksIn(dataBytes_));
  return dataBytes_ <= kPackedBytesMax ? end : blocksIn(end) * kCacheBlockBytes;
}

EntryFormat::Match EntryFormat::compare(std::string_view bytes) const {
  bytes = bytes.substr(0, kEntryHeaderBytes);
  if (bytes == header_) return Match::kSame;
  if (bytes.empty()) return Match::kEmpty;
  const bool intact = bytes.size() == kEntryHeaderBytes && endsWithChecksum(bytes);
  return intact ? Match::kStale : Match::kCorrupt;
}

uint64_t EntryFormat::checksum(uint64_t block, std::span<const std::byte> data) const {
  const uint64_t content = blockSum(data.data(), data.size());
  return std::max<uint64_t>(hashOfWords(std::array{headerChecksum_, block, content}), 1);
}

std::string encodeState(const SavedState& state) {
  Writer out;
  out.put(kStateMagic).put(kFormatVersion).put(state.fileSystem).put(state.clock);
  out.put(static_cast<uint32_t>(state.exact)).put(state.nextShard);
  out.put(static_cast<uint32_t>(state.shards.size()));
  out.put(static_cast<uint32_t>(state.samples.size()));
  for (const auto& shard : state.shards)
    out.put(shard.bytes).put(shard.entries).put(shard.pinnedBytes);
  for (const auto& sample : state.samples) out.put(sample.block).put(sample.readAt);
  return withChecksum(out.take());
}

std::optional<SavedState> decodeState(std::string_view bytes) {
  if (!endsWithChecksum(bytes)) return std::nullopt;
  Reader in(bytes.substr(0, bytes.size() - sizeof(uint64_t)));
  if (in.get<uint32_t>() != kStateMagic || in.get<uint32_t>() != kFormatVersion)
    return std::nullopt;
  SavedState state;
  state.fileSystem = in.get<uint64_t>();
  state.clock = in.get<uint64_t>();
  const auto exact = in.get<uint32_t>();
  state.exact = exact != 0;
  state.nextShard = in.get<uint32_t>();
  const auto shards = in.get<uint32_t>();
  const auto samples = in.get<uint32_t>();
  if (exact > 1 || state.clock >= kClockMax || !std::has_single_bit(shards) ||
      shards > kShardsMax || state.nextShard >= shards || samples > kSamplesMax)
    return std::nullopt;
  for (uint32_t i = 0; i < shards && in.ok(); ++i) {
    const Usage usage{in.get<uint64_t>(), in.get<uint64_t>(), in.get<uint64_t>()};
    if (std::max({usage.bytes, usage.entries, usage.pinnedBytes}) > kShardBytesMax) in.fail();
    state.shards.push_back(usage);
  }
  for (uint32_t i = 0; i < samples && in.ok(); ++i) {
    const ReuseSample sample{in.get<uint64_t>(), in.get<uint64_t>()};
    if (sample.readAt > state.clock) in.fail();
    state.samples.push_back(sample);
  }
  if (!in.finished()) return std::nullopt;
  return state;
}

}  // namespace trainfs::client::disk
