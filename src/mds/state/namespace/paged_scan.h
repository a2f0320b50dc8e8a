// Scans of the whole store, in pages that are short enough for the event loop, which does nothing
// else while it reads one. A reader thread first loads the page, or reads it in the loop's place.
// Each page may use a new snapshot. Objects belong to one thread.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "mds/state/model/records.h"
#include "mds/state/store/store.h"

namespace trainfs::mds {

// One page. It ends at the first record boundary at which one of its limits is reached.
class ScanPage {
 public:
  struct Rules {
    size_t recordsMax = 1024;
    size_t bytesMax = SIZE_MAX;  // of the records' values
    size_t workMax = SIZE_MAX;   // in the unit of the caller's addWork()
    // Ignores a record whose visit throws. Its data cannot be read, and `tfs fsck` reports it.
    bool skipsCorrupt = false;
  };
  using Visit = std::function<void(std::string_view key, std::string_view value)>;

  explicit ScanPage(const Rules& rules) : rules_(rules) {}

  // Returns the first key with the prefix that did not fit; empty: there is none. Further calls
  // count against the same limits.
  std::string read(const View& view, std::string_view from, std::string_view prefix,
                   const Visit& visit);
  void addWork(size_t amount) { work_ += amount; }

 private:
  Rules rules_;
  size_t records_ = 0, bytes_ = 0, work_ = 0;
};

// A position in the inodes of an MDT, in the order of their numbers.
class FileCursor {
 public:
  FileCursor() = default;
  explicit FileCursor(InodeId after) : after_(after) {}
  static FileCursor atEnd();

  // Visits the regular files of one page. If that throws, the cursor stays where it was.
  void advance(const View& view, ScanPage& page, const std::function<void(InodeRecord&)>& visit);
  bool isAtEnd() const { return isAtEnd_; }
  // After advance(), the argument for a cursor that continues. kNoInode: the scan is complete.
  InodeId position() const { return isAtEnd_ ? kNoInode : after_; }

 private:
  InodeId after_ = kNoInode;
  bool isAtEnd_ = false;
};

}  // namespace trainfs::mds
