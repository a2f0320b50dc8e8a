// The files of a disk cache: entries, which hold data, and the state file. Pure.
// docs/formats/disk-cache.md describes them.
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

namespace trainfs::client::disk {

inline constexpr uint32_t kFormatVersion = 1;
inline constexpr uint64_t kChunkBytes = 4 * kMiB;   // one entry holds this much of a file
inline constexpr uint64_t kCacheBlockBytes = 4096;  // has one checksum, and is present or absent
inline constexpr size_t kEntryHeaderBytes = 48;
inline constexpr size_t kDataOffsetMax = 3 * kCacheBlockBytes;
inline constexpr uint32_t kShardsMax = 65536;
inline constexpr size_t kSamplesMax = 16384;
inline constexpr size_t kStateBytesMax = 2 * kMiB;
inline constexpr uint64_t kClockMax = uint64_t{1} << 60;  // below every real time in nanoseconds

constexpr uint64_t blocksIn(uint64_t bytes) {
  return (bytes + kCacheBlockBytes - 1) / kCacheBlockBytes;
}

// One content of one file. docs/design/disk-cache.md explains why the stamp changes with the data.
struct FileVersion {
  InodeId inode;
  uint64_t sizeBytes = 0;
  std::array<uint64_t, 2> stamp{};
  friend bool operator==(const FileVersion&, const FileVersion&) = default;
};
uint64_t fileSystemHash(std::string_view name, std::string_view uuid);
FileVersion makeFileVersion(uint64_t fileSystem, const Attributes& attributes,
                            uint32_t layoutGeneration);

// The place of an entry. It does not depend on the stamp, so a new version replaces the old one.
struct EntryPath {
  uint32_t shard = 0;
  std::string path;  // relative to the directory of entries
};
EntryPath entryPath(InodeId inode, uint64_t chunk, uint32_t shards);
std::string shardName(uint32_t shard);

// The content of the entry for one chunk, which must begin before the end of the file.
class EntryFormat {
 public:
  EntryFormat(const FileVersion& file, uint64_t chunk);

  uint64_t dataBytes() const { return dataBytes_; }
  uint64_t dataOffset() const;
  static uint64_t checksumOffset(uint64_t block) {
    return kEntryHeaderBytes + (block * sizeof(uint64_t));
  }

  std::string_view header() const { return header_; }
  enum class Match : uint8_t { kSame, kEmpty, kStale, kCorrupt };
  // `bytes` is the beginning of an entry's file.
  Match compare(std::string_view bytes) const;
  // Covers the header too. Never 0, which marks an absent block.
  uint64_t checksum(uint64_t block, std::span<const std::byte> data) const;

 private:
  uint64_t dataBytes_;
  std::string header_;
  uint64_t headerChecksum_;
};

struct Usage {
  uint64_t bytes = 0, entries = 0, pinnedBytes = 0;  // bytes are those allocated on the disk
  friend bool operator==(const Usage&, const Usage&) = default;
};

// See ReuseTracker.
struct ReuseSample {
  uint64_t block = 0;  // a hash; 0: none
  uint64_t readAt = 0;
  friend bool operator==(const ReuseSample&, const ReuseSample&) = default;
};

struct SavedState {
  uint64_t fileSystem = 0;
  bool exact = false;  // `shards` was right, and nothing has changed since
  uint64_t clock = 0;
  uint32_t nextShard = 0;     // where the search for victims continues
  std::vector<Usage> shards;  // a power of two
  std::vector<ReuseSample> samples;
  friend bool operator==(const SavedState&, const SavedState&) = default;
};
std::string encodeState(const SavedState& state);
// Returns nothing for a corrupt file or another version.
std::optional<SavedState> decodeState(std::string_view bytes);

}  // namespace trainfs::client::disk
