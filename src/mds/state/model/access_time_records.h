// The records of the table of access times: docs/formats/mdt.md, "Access times". Pure. Corrupt
// records do not throw, because an access time is not worth a failed request.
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

inline constexpr size_t kAccessTiers = 8;
inline constexpr size_t kAccessChunkEntriesMax = 255;  // fills one overflow page of LMDB

struct AccessTier {
  uint64_t entries = 0;
  InodeId cursor;  // the next merge into the following tier starts here
};
using AccessTiers = std::array<AccessTier, kAccessTiers>;
std::string encodeAccessTiers(const AccessTiers& tiers);
std::optional<AccessTiers> decodeAccessTiers(std::string_view bytes);

struct AccessEntry {
  InodeId inode;
  uint64_t nanoseconds = 0;  // since 1970

  // Nothing: the time is out of range.
  static std::optional<AccessEntry> of(InodeId inode, Time time);
  Time time() const;
};
using AccessEntries = std::vector<AccessEntry>;  // by inode, each inode once

std::string encodeAccessChunk(std::span<const AccessEntry> entries);
// `bound` is the inode in the chunk's key.
std::optional<AccessEntries> decodeAccessChunk(InodeId bound, std::string_view bytes);
// The first entry that is not before the inode. It does not check the whole chunk.
std::optional<AccessEntry> seekInAccessChunk(std::string_view bytes, InodeId inode);

// For any key that starts with kAccessTiersKey.
bool isAccessRecordIntact(std::string_view key, std::string_view value);

}  // namespace trainfs::mds
