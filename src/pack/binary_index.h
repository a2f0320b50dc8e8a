// The binary index of a shard, a tar file or a JSONL file. Pure. docs/formats/indexes.md.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "pack/index.h"

namespace trainfs::tfs::pack {

inline constexpr std::string_view kBinaryIndexSuffix = ".bidx";
inline constexpr size_t kBinaryHeaderBytes = 32;

enum class IndexKind : uint32_t { kLines = 1, kMembers = 2 };

// As crc32() of zlib, which Python has without a further package.
uint32_t indexCrc32(std::string_view data, uint32_t start = 0);

std::string binaryHeader(IndexKind kind, uint64_t samples, uint64_t fingerprint);

// Appends the row of the sample with the number `sample`, whose text is at `offsetBytes`.
void appendLineRow(std::string& rows, uint64_t sample, uint64_t lineNumber, uint64_t offsetBytes,
                   std::string_view text);

// Collects samples that consist of members.
class MemberTable {
 public:
  // Throws Failure if a name, the sample or the table is too large for the format.
  void add(std::span<const Member> sample);

  uint64_t samples() const { return starts_.size(); }
  std::string body() const;  // all that follows the header

 private:
  std::vector<uint64_t> starts_;  // in `records_`
  std::string records_;
};

// "shard-000000.bidx" for "shard-000000.idx".
std::string binaryIndexName(const ListedShard& shard);
std::string encodeBinaryIndex(const ShardIndex& index);

}  // namespace trainfs::tfs::pack
