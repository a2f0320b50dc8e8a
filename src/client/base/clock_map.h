// Eviction from hash tables by the CLOCK algorithm. The hand moves over the buckets, so the order
// of eviction is unrelated to the order of use. Unlike LRU, that keeps a part of a working set that
// is too large and is used in cycles. Not thread-safe.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <unordered_map>
#include <utility>

namespace trainfs::client {

// Moves the hand past the next bucket that has elements. Returns the first of them that `spare`
// declines, or end(). The map must not be empty. Invalidates iterators, but not references.
template <typename Map, typename Spare>
Map::iterator sweepBucket(Map& map, size_t& hand, Spare spare) {
  constexpr size_t kSparse = 16;  // buckets for each element
  if (map.bucket_count() > kSparse * (map.size() + 1)) map.rehash(0);
  size_t bucket = hand++ % map.bucket_count();
  while (map.begin(bucket) == map.end(bucket)) bucket = hand++ % map.bucket_count();
  for (auto at = map.begin(bucket); at != map.end(bucket); ++at)
    if (!spare(at->second)) return map.find(at->first);
  return map.end();
}

// How often an element may be spared by the hand without a further use.
inline constexpr uint8_t kClockUsesMax = 3;

// A map of limited size. A full one evicts one little-used element for each new one.
template <typename Key, typename Value>
class ClockMap {
 public:
  explicit ClockMap(size_t limit) : limit_(std::max<size_t>(limit, 1)) {}

  // Does not count as a use.
  Value* find(const Key& key) {
    const auto found = slots_.find(key);
    return found == slots_.end() ? nullptr : &found->second.value;
  }
  const Value* find(const Key& key) const {
    const auto found = slots_.find(key);
    return found == slots_.end() ? nullptr : &found->second.value;
  }

  // Adds a default value if there is none. `evicted` gets the value that made room for it.
  Value& use(const Key& key, Value* evicted = nullptr) {
    if (const auto found = slots_.find(key); found != slots_.end()) {
      if (found->second.uses < kClockUsesMax) ++found->second.uses;
      return found->second.value;
    }
    for (size_t steps = 0; slots_.size() >= limit_; ++steps) {
      const auto victim = sweepBucket(slots_, hand_, [steps](Slot& slot) {
        if (slot.uses == 0 || steps >= kStepsMax) return false;
        --slot.uses;
        return true;
      });
      if (victim == slots_.end()) continue;
      if (evicted != nullptr) *evicted = std::move(victim->second.value);
      slots_.erase(victim);
    }
    return slots_[key].value;
  }

  // `isDone` may change the values that stay.
  template <typename IsDone>
  void eraseIf(IsDone isDone) {
    for (auto at = slots_.begin(); at != slots_.end();)
      at = isDone(at->second.value) ? slots_.erase(at) : std::next(at);
  }

  void clear() { slots_.clear(); }
  size_t size() const { return slots_.size(); }

 private:
  static constexpr size_t kStepsMax = 64;  // of the hand, for one eviction

  struct Slot {
    Value value;
    uint8_t uses = 0;
  };

  size_t limit_;
  size_t hand_ = 0;
  std::unordered_map<Key, Slot> slots_;
};

}  // namespace trainfs::client
