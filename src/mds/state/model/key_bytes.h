// The big-endian numbers in the keys of the metadata store. Pure.
#pragma once

#include <concepts>
#include <cstdint>
#include <string>
#include <string_view>

namespace trainfs::mds {

// The 48 bits that a key has of a name's hash.
struct KeyHash {
  uint64_t value;
};

template <std::unsigned_integral T>
void appendToKey(std::string& key, T value, size_t bytes = sizeof(T)) {
  for (size_t i = bytes; i-- > 0;) key.push_back(static_cast<char>(value >> (8 * i)));
}
inline void appendToKey(std::string& key, KeyHash hash) {
  appendToKey(key, hash.value, 6);
}

inline uint64_t readBigEndian(std::string_view bytes) {
  uint64_t value = 0;
  for (char byte : bytes) value = value << 8 | static_cast<uint8_t>(byte);
  return value;
}

// Each number takes as many bytes as its type has.
std::string tagged(std::string_view tag, auto... numbers) {
  std::string key(tag);  // an inode's fits into the string itself
  (appendToKey(key, numbers), ...);
  return key;
}

}  // namespace trainfs::mds
