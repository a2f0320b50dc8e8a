// SEEK_DATA and SEEK_HOLE of lseek(2) over a layout: which objects are to be asked for their next data or hole,
// and where in the file that is. What no object has is a hole, and all that the MDT may have is data.
// All of a released file is data.
#pragma once

#include <vector>

#include "trainfs/types.h"

namespace trainfs::striping {

struct Search {
  // What each object has of the file range. To be asked: the first place there that is data, or a hole.
  std::vector<ObjectExtent> ranges;
  // Where the file has it without asking; the end of the range: nowhere.
  uint64_t firstBytes = 0;
};

// Objects that are not known to exist are asked, too, unless `onlyExisting`, which says that there are no others.
Search searchIn(InodeId inode, const Layout& layout, FileRange range, Sought sought, bool onlyExisting);

// The first place of all. found: for each of the ranges where its object has it, at the range's end or beyond: nowhere.
uint64_t firstFound(const Layout& layout, const Search& search, const std::vector<uint64_t>& found);

}  // namespace trainfs::striping
