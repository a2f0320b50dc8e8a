// Arithmetic on byte ranges of a file.
#pragma once

#include <algorithm>
#include <utility>

#include "trainfs/types.h"

namespace trainfs::client {

inline bool overlap(FileRange one, FileRange other) {
  return std::max(one.offsetBytes, other.offsetBytes) < std::min(one.endBytes(), other.endBytes());
}

// Removes the bytes of `cut` from a sequence of ranges, and keeps their order.
template <typename Ranges>
void subtract(Ranges& ranges, FileRange cut) {
  if (std::ranges::none_of(ranges, [cut](FileRange range) { return overlap(range, cut); })) return;
  for (const FileRange range : std::exchange(ranges, {})) {
    if (!overlap(range, cut)) {
      ranges.push_back(range);
      continue;
    }
    if (range.offsetBytes < cut.offsetBytes)
      ranges.push_back({range.offsetBytes, cut.offsetBytes - range.offsetBytes});
    if (cut.endBytes() < range.endBytes())
      ranges.push_back({cut.endBytes(), range.endBytes() - cut.endBytes()});
  }
}

}  // namespace trainfs::client
