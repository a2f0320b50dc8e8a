// A set of objects whose entries expire. It has a fixed size, so a collision loses an entry.
// Any thread, without a lock.
#pragma once

#include <array>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>

#include "trainfs/types.h"

namespace trainfs::client {

// The finalizer of SplitMix64.
constexpr uint64_t scramble(uint64_t value) {
  value = (value ^ (value >> 30)) * 0xbf58476d1ce4e5b9;
  value = (value ^ (value >> 27)) * 0x94d049bb133111eb;
  return value ^ (value >> 31);
}

inline uint64_t objectHash(const ObjectId& object) {
  return scramble(std::hash<ObjectId>{}(object));
}

class ObjectHints {
 public:
  using Instant = std::chrono::steady_clock::time_point;

  void add(const ObjectId& object, Instant until) {
    const uint64_t hash = objectHash(object);
    slots_[hash % kSlots].store((hash & ~kTimeMask) | timeOf(until), std::memory_order_relaxed);
  }

  bool contains(const ObjectId& object, Instant now) const {
    const uint64_t hash = objectHash(object);
    const uint64_t slot = slots_[hash % kSlots].load(std::memory_order_relaxed);
    return ((slot ^ hash) & ~kTimeMask) == 0 && timeOf(now) < (slot & kTimeMask);
  }

 private:
  static constexpr size_t kSlots = 4096;
  static constexpr uint64_t kTimeMask = (uint64_t{1} << 44) - 1;

  static uint64_t timeOf(Instant when) {
    return std::chrono::floor<std::chrono::milliseconds>(when.time_since_epoch()).count() &
           kTimeMask;
  }

  std::array<std::atomic<uint64_t>, kSlots> slots_{};  // the top of a hash, and an expiry time
};

}  // namespace trainfs::client
