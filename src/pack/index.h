// The manifest of a packed dataset, the index of each shard, and the tar headers. Pure.
// docs/formats/shards.md.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "pack/codec.h"

namespace trainfs::tfs::pack {

inline constexpr const char* kManifestName = "index.json";
inline constexpr size_t kIndexBytesMax = 256 << 20;  // also of the manifest
inline constexpr uint64_t kTarBlockBytes = 512, kTarEndBytes = 2 * kTarBlockBytes;

// One file of the source.
struct Member {
  std::string key, type;  // without a type, the key is the whole name
  uint32_t tar = 0;       // a position in ShardIndex::tars
  uint64_t offsetBytes = 0, storedBytes = 0, sizeBytes = 0;
  Codec codec = Codec::kNone;
  uint64_t checksum = 0;  // of the original content
  uint32_t mode = 0;
  int64_t mtimeNanoseconds = 0;

  std::string name() const { return type.empty() ? key : key + "." + type; }
  friend bool operator==(const Member&, const Member&) = default;
};

struct TarFile {
  std::string name;
  uint64_t sizeBytes = 0;
  friend bool operator==(const TarFile&, const TarFile&) = default;
};

struct ShardIndex {
  uint64_t fingerprint = 0;  // of the options and the source files
  std::vector<TarFile> tars;
  std::vector<Member> members;  // those of one sample are adjacent
  friend bool operator==(const ShardIndex&, const ShardIndex&) = default;
};

struct ListedShard {
  std::string index;  // the name of its file
  uint64_t samples = 0, fingerprint = 0;
  std::vector<std::string> tars;
  friend bool operator==(const ListedShard&, const ListedShard&) = default;
};

struct Manifest {
  std::vector<ListedShard> shards;
  std::vector<ListedShard> extras;  // with the files that belong to no sample

  std::vector<ListedShard> all() const;
  friend bool operator==(const Manifest&, const Manifest&) = default;
};

// JSON cannot hold every byte that a file name can.
std::string encodeName(std::string_view name);
std::string decodeNameText(std::string_view text);  // throws Failure
// Checksums and fingerprints, as 16 digits.
std::string hexText(uint64_t value);
uint64_t decodeHexText(std::string_view text);  // throws Failure
std::string encodeIndex(const ShardIndex& index);
std::string encodeManifest(const Manifest& manifest);
// Both throw Failure. No name in the result leads out of its directory.
ShardIndex decodeIndex(std::string_view text);
Manifest decodeManifest(std::string_view text);

// All that precedes the member's data in its tar file, in the GNU format.
std::string tarHeader(const Member& member);
constexpr uint64_t paddedSize(uint64_t bytes) {
  return (bytes + kTarBlockBytes - 1) / kTarBlockBytes * kTarBlockBytes;
}
// A longer name takes a header of its own.
inline constexpr size_t kTarNameBytes = 100;
constexpr uint64_t tarHeaderBytes(size_t nameBytes) {
  return kTarBlockBytes +
         (nameBytes > kTarNameBytes ? kTarBlockBytes + paddedSize(nameBytes + 1) : 0);
}

}  // namespace trainfs::tfs::pack
