#include "striping/seek.h"

#include <algorithm>
#include <cassert>

#include "striping/layout.h"

namespace trainfs::striping {
namespace {

// The first part of the range that no object can have yet.
uint64_t firstWithoutChains(const Layout& layout, FileRange range) {
  uint64_t covered = 0;
  for (const Component& component : layout.components) {
    bool anywhere = component.instantiated() || component.isOnMdt();
    if (component.endBytes > range.offsetBytes && !anywhere) break;
    covered = component.endBytes;
  }
  return std::clamp(covered, range.offsetBytes, range.endBytes());
}

}  // namespace

Search searchIn(InodeId inode, const Layout& layout, FileRange range, Sought sought,
                bool onlyExisting) {
  if (layout.released)
    return {.firstBytes = sought == Sought::kData ? range.offsetBytes : range.endBytes()};
  Search search{.ranges = objectRanges(inode, layout, range, false),
                .firstBytes = range.endBytes()};
  if (sought == Sought::kHole)
    search.firstBytes = firstWithoutChains(layout, range);
  else if (bytesOnMdt(layout, range) != 0)
    search.firstBytes = range.offsetBytes;
  if (!onlyExisting) return search;
  std::erase_if(search.ranges, [&](const ObjectExtent& extent) {
    if (exists(layout, extent.object)) return false;
    if (sought == Sought::kHole)
      search.firstBytes = std::min(search.firstBytes, extent.fileOffsetBytes);
    return true;
  });
  return search;
}

uint64_t firstFound(const Layout& layout, const Search& search,
                    const std::vector<uint64_t>& found) {
  assert(found.size() == search.ranges.size());
  uint64_t first = search.firstBytes;
  for (size_t i = 0; i < found.size(); i++) {
    auto& [object, chain, begin, length, inFile, encodedBytes] = search.ranges[i];
    if (found[i] - begin >= length) continue;  // also what is before it: no object server says that
    first = std::min(first, fileOffset(layout, object.component, object.stripe, found[i]));
  }
  return first;
}

}  // namespace trainfs::striping
