// The order of LMDB's keys, which is that of std::string_view::compare(). Keys are short, and most
// differ within a word or two, so a call of memcmp() would cost more than the comparison. Pure.
#pragma once

#include <endian.h>

#include <algorithm>
#include <cstdint>
#include <cstring>
#include <string_view>

namespace trainfs {

// Negative, zero or positive.
inline int compareKeys(std::string_view a, std::string_view b) {
  const auto wordAt = [](std::string_view key, size_t offset) {
    uint64_t word = 0;
    std::memcpy(&word, key.data() + offset, sizeof word);
    return be64toh(word);
  };
  const size_t common = std::min(a.size(), b.size());
  size_t at = 0;
  for (; at + sizeof(uint64_t) <= common; at += sizeof(uint64_t))
    if (wordAt(a, at) != wordAt(b, at)) return wordAt(a, at) < wordAt(b, at) ? -1 : 1;
  for (; at < common; ++at)
    if (a[at] != b[at]) return static_cast<uint8_t>(a[at]) - static_cast<uint8_t>(b[at]);
  return static_cast<int>(a.size() > b.size()) - static_cast<int>(a.size() < b.size());
}

}  // namespace trainfs
