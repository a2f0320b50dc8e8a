// The access times that reads have given to regular files, from kLevelScale on. A file's atime is
// the later of that in its inode record and that in this tiered table.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

#include "mds/state/namespace/tiered_table.h"
#include "mds/state/store/store.h"
#include "trainfs/types.h"

namespace trainfs::mds {

struct AccessEntry {
  InodeId inode;
  uint64_t nanoseconds = 0;  // since 1970

  // Nothing: the time is out of range.
  static std::optional<AccessEntry> of(InodeId inode, Time time);
  Time time() const;
};
using AccessEntries = std::vector<AccessEntry>;

// The view must not change while the reader exists.
class AccessTimeReader {
 public:
  explicit AccessTimeReader(const View& view) : table_(view, kAccessTimeTable) {}

  // `stored` are the attributes in an inode record. Returns them with the current atime.
  Attributes current(Attributes stored);

 private:
  TableReader table_;
};

inline Attributes withAccessTime(const View& view, const Attributes& stored) {
  return AccessTimeReader(view).current(stored);
}

// Each time must be later than the file's current atime. The order does not matter.
void putAccessTimes(Txn& txn, AccessEntries entries);
// Afterwards only the inode record counts. Call it when the atime is set, or the inode goes.
void eraseAccessTime(Txn& txn, const Attributes& inode);

}  // namespace trainfs::mds
