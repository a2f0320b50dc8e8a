// Ranges and sets of the 64 KiB blocks of one object. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

namespace trainfs::oss {

struct BlockRange {
  uint64_t first = 0;
  uint64_t end = ~uint64_t{0};  // one past the last
  bool empty() const { return first >= end; }
  bool contains(BlockRange other) const {
    return other.empty() || (first <= other.first && other.end <= end);
  }
  friend bool operator==(const BlockRange&, const BlockRange&) = default;
};

// Beyond kRangesMax ranges the set closes its smallest gap, so it may have blocks that were never
// added.
class BlockSet {
 public:
  static constexpr size_t kRangesMax = 250;

  BlockSet() = default;
  explicit BlockSet(BlockRange range) { add(range); }

  void add(BlockRange range);
  bool empty() const { return ranges_.empty(); }
  bool contains(BlockRange range) const { return rangeAt(range.first).contains(range); }
  bool overlaps(BlockRange range) const;
  // The range that has this block, or an empty one.
  BlockRange rangeAt(uint64_t block) const;
  // The smallest range that has all blocks.
  BlockRange hull() const;
  // Ascending, with gaps between them.
  const std::vector<BlockRange>& ranges() const { return ranges_; }

  friend bool operator==(const BlockSet&, const BlockSet&) = default;

 private:
  std::vector<BlockRange> ranges_;
};

}  // namespace trainfs::oss
