// The keys of the object index, apart from the marks of chains. Pure. docs/formats/ost.md.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {

// These are shorter than the key of any object.
inline constexpr std::string_view kVersionKey = "format", kRunKey = "run", kLogKey = "log";
inline constexpr std::string_view kLostRecordsKey = "lost";
// The mark log may have records of objects. Only from kLevelSmallFiles on.
inline constexpr std::string_view kLoggedValuesKey = "values";

inline std::string startKey(uint16_t mdt) {
  const std::string key = "start";
  return mdt == 0 ? key : key + static_cast<char>(mdt >> 8) + static_cast<char>(mdt);
}

// Chunk 0 is part of the object's record.
inline std::string indexKey(const ObjectId& object, uint64_t chunk = 0) {
  const auto id = encodeObjectId(object);
  std::string key(id.begin(), id.end());
  for (int shift = 56; chunk != 0 && shift >= 0; shift -= 8)
    key += static_cast<char>(chunk >> shift);
  return key;
}

// No inode number starts with these bytes.
inline constexpr std::string_view kMarkPrefix = "\xff\xff";

inline bool isKeyOfObject(std::string_view key) {
  return key.size() >= kObjectIdBytes && !key.starts_with(kMarkPrefix);
}

inline ObjectId objectOfIndexKey(std::string_view key) {
  return decodeObjectId(reinterpret_cast<const uint8_t*>(&key.front()));
}

}  // namespace trainfs::oss
