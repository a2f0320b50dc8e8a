// Names of a directory one after the other, as a page of `readdir` has them that tells only names
// (mds.capnp): cookie and inode, 64 bits each, type (DT_*, 8 bits), name, 0. Little-endian.
#pragma once

#include <cstdint>
#include <cstring>
#include <optional>
#include <string>
#include <string_view>

#include "trainfs/types.h"

namespace trainfs {

// What a page of a directory tells of each inode: all that there is to know, with or without the
// data that the MDT has of a file, or number and type.
enum class Listed : uint8_t { kNodes, kNodesWithData, kNames };

struct PackedName {
  uint64_t cookie = 0;
  InodeId inode;
  uint8_t type = 0;       // DT_*
  std::string_view name;  // followed by 0, once it was packed
};

inline constexpr size_t kPackedHeadBytes = 17;

inline void pack(const PackedName& name, std::string& into) {
  char head[kPackedHeadBytes];
  std::memcpy(head, &name.cookie, 8);
  std::memcpy(head + 8, &name.inode.value, 8);
  head[16] = static_cast<char>(name.type);
  into.append(head, sizeof head).append(name.name).push_back('\0');
}

// Takes the first one off. Nothing: there is none, or no whole one.
inline std::optional<PackedName> unpack(std::string_view& names) {
  size_t end = names.size() <= kPackedHeadBytes ? names.npos : names.find('\0', kPackedHeadBytes);
  if (end == names.npos) return std::nullopt;
  PackedName name{.name = names.substr(kPackedHeadBytes, end - kPackedHeadBytes)};
  std::memcpy(&name.cookie, names.data(), 8);
  std::memcpy(&name.inode.value, names.data() + 8, 8);
  name.type = static_cast<uint8_t>(names[16]);
  names.remove_prefix(end + 1);
  return name;
}

}  // namespace trainfs
