// Some directories and their ancestors on this MDT, so that those below a directory can be found
// without a scan. A file can stand in for a directory, with its first name. Owned by the MDS event
// loop.
#pragma once

#include <cstddef>
#include <cstdint>
#include <set>
#include <unordered_map>
#include <vector>

#include "mds/state/store/store.h"
#include "trainfs/types.h"

namespace trainfs::mds {

class DirectoryTree {
 public:
  explicit DirectoryTree(Store& store) : store_(store) {}

  // A directory stays until each add() has had its remove(). `parent` is needed only if the store
  // does not have the directory yet.
  void add(InodeId directory, InodeId parent = kNoInode);
  void remove(InodeId directory);
  // The store may have another parent for the inode now.
  void noteMoved(InodeId inode);

  // The added directories at or below `top`.
  std::vector<InodeId> within(InodeId top);
  bool empty() const { return branches_.empty(); }

 private:
  struct Branch {
    InodeId parent;
    uint32_t uses = 0;
    std::set<InodeId> children;
  };

  InodeId storedParent(InodeId directory) const;
  void attach(InodeId directory, InodeId parent);
  void prune(InodeId directory);
  void followMoves();

  Store& store_;
  std::unordered_map<InodeId, Branch> branches_;
  std::set<InodeId> moved_;  // each has a branch
};

}  // namespace trainfs::mds
