// A file of pairs of numbers, sorted by the first. A lookup reads only the blocks that a binary
// search meets, and caches them. Not thread-safe.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

#include "trainfs/base/descriptor.h"

namespace trainfs::backup {

class SortedIndex {
 public:
  struct Pair {
    uint64_t key = 0, value = 0;
  };
  // Of several pairs with one key, it keeps any one.
  static std::string encode(std::vector<Pair>& pairs);

  SortedIndex() = default;  // empty
  // This and find() throw std::runtime_error if the file cannot be read.
  explicit SortedIndex(Descriptor file);
  std::optional<uint64_t> find(uint64_t key);

 private:
  const Pair& at(uint64_t position);

  Descriptor file_;
  uint64_t count_ = 0;
  std::unordered_map<uint64_t, std::vector<Pair>> blocks_;
};

}  // namespace trainfs::backup
