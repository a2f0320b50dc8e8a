// Copies of T, each with its own lock, of which a caller uses one. The threads of a large node then
// rarely meet on one cache line.
#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <functional>

#include "trainfs/types.h"

namespace trainfs {

template <typename T>
class Stripes {
 public:
  static constexpr size_t kCount = 16;

  T& at(size_t index) { return stripes_[index % kCount].value; }
  T& of(InodeId inode) { return at(std::hash<InodeId>{}(inode) >> kWeakBits); }
  // Threads get consecutive numbers, so a pool is spread evenly over the stripes.
  static size_t indexOfThread() {
    static std::atomic<size_t> next{0};
    thread_local const size_t index = next++ % kCount;
    return index;
  }
  template <typename Visit>
  void forEach(const Visit& visit) {
    for (auto& stripe : stripes_) visit(stripe.value);
  }

 private:
  static constexpr int kWeakBits = 32;  // the low bits of a multiplicative hash
  static constexpr size_t kCacheLineBytes = 64;
  struct Padded {
    T value;
    std::array<std::byte, kCacheLineBytes> padding{};
  };
  std::array<Padded, kCount> stripes_;
};

}  // namespace trainfs
