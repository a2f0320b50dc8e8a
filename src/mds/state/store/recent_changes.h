// The keys that a store's writer has changed last. They show whether the result of a read is still
// what a new snapshot would give, without reading again. One thread records changes; any thread
// may ask.
#pragma once

#include <array>
#include <atomic>
#include <bitset>
#include <cstdint>
#include <string_view>
#include <vector>

namespace trainfs::mds {

// The keys that a read depends on, including absent ones. Keys count as one if their first
// kGroupBytes are equal: the kind of record and an inode number. A shorter prefix stands for all
// keys of its kind.
class ReadSet {
 public:
  static constexpr size_t kGroupBytes = 9;
  static uint64_t groupOf(std::string_view key);

  void addKey(std::string_view key) { groups_.push_back(groupOf(key)); }
  void addPrefix(std::string_view prefix);
  void finish();  // before has()
  bool has(uint64_t group) const;

 private:
  std::vector<uint64_t> groups_;
  std::bitset<256> kinds_;
};

class RecentChanges {
 public:
  static constexpr size_t kChangesMax = 4096;

  // The writer calls record() before a change is visible, and commit() after it is.
  void record(std::string_view key);
  void commit() { committed_ = recorded_.load(); }

  // A snapshot that is taken after this call has all changes up to the returned position.
  uint64_t position() const { return committed_; }
  // False only if no change after `position` concerns the set.
  bool mayAffect(const ReadSet& set, uint64_t position) const;

 private:
  std::array<std::atomic<uint64_t>, kChangesMax> groups_{};  // a ring
  std::atomic<uint64_t> recorded_ = 0, committed_ = 0;
};

}  // namespace trainfs::mds
