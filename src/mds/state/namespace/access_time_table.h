// The access times that reads have given to regular files, from kLevelScale on. A shuffled epoch
// would dirty one page of inode records for each file. This table is a log-structured merge tree
// within the store instead: a batch goes into a small tier, and a full tier moves a range of inodes
// into the next, which is eight times as large. Each page that is written thus takes many entries.
//
// A file's atime is the later of that in its inode record and that in the first tier that has the
// file. All state is in the store, so replicas, checkpoints and restarts need nothing else.
#pragma once

#include <array>
#include <optional>
#include <string_view>

#include "mds/state/model/access_time_records.h"
#include "mds/state/store/store.h"
#include "trainfs/types.h"

namespace trainfs::mds {

// Remembers the last chunk of each tier, which speeds up listings. The view must not change while
// the reader exists.
class AccessTimeReader {
 public:
  explicit AccessTimeReader(const View& view) : view_(view) {}

  // `stored` are the attributes in an inode record. Returns them with the current atime.
  Attributes current(Attributes stored);

 private:
  struct Chunk {
    InodeId from{1}, to{0};  // no other chunk of its tier has these inodes
    std::string_view bytes;
  };
  std::optional<AccessEntry> findIn(size_t tier, InodeId inode);

  const View& view_;
  std::optional<AccessTiers> tiers_;
  std::array<Chunk, kAccessTiers> chunks_;
};

inline Attributes withAccessTime(const View& view, const Attributes& stored) {
  return AccessTimeReader(view).current(stored);
}

// Each time must be later than the file's current atime. The order does not matter.
void putAccessTimes(Txn& txn, AccessEntries entries);
// Afterwards only the inode record counts. Call it when the atime is set, or the inode goes.
void eraseAccessTime(Txn& txn, const Attributes& inode);

}  // namespace trainfs::mds
