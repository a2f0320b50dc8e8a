#include "oss/store/block_set.h"

#include <algorithm>

namespace trainfs::oss {

void BlockSet::add(BlockRange range) {
  if (range.empty()) return;
  const auto from = std::ranges::lower_bound(ranges_, range.first, {}, &BlockRange::end);
  const auto to = std::ranges::upper_bound(ranges_, range.end, {}, &BlockRange::first);
  if (from != to) range = {std::min(range.first, from->first), std::max(range.end, (to - 1)->end)};
  ranges_.insert(ranges_.erase(from, to), range);
  if (ranges_.size() <= kRangesMax) return;
  BlockRange smallest;
  for (size_t i = 1; i < ranges_.size(); ++i)
    if (ranges_[i].first - ranges_[i - 1].end < smallest.end - smallest.first)
      smallest = {ranges_[i - 1].end, ranges_[i].first};
  add(smallest);
}

bool BlockSet::overlaps(BlockRange range) const {
  const auto next = std::ranges::upper_bound(ranges_, range.first, {}, &BlockRange::end);
  return !range.empty() && next != ranges_.end() && next->first < range.end;
}

BlockRange BlockSet::rangeAt(uint64_t block) const {
  const auto next = std::ranges::upper_bound(ranges_, block, {}, &BlockRange::end);
  return next != ranges_.end() && next->first <= block ? *next : BlockRange{0, 0};
}

BlockRange BlockSet::hull() const {
  return empty() ? BlockRange{0, 0} : BlockRange{ranges_.front().first, ranges_.back().end};
}

}  // namespace trainfs::oss
