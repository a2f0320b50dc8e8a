// The inodes where a client may have lost changes. The next rename of each, or of a directory above
// it, fails. This is only in the leader's memory. Owned by the MDS event loop.
// docs/design/async-dirops.md, "Renames by other clients".
#pragma once

#include <map>
#include <set>
#include <string>

#include "mds/coordination/leases/directory_tree.h"

namespace trainfs::mds {

class RenameGuards {
 public:
  explicit RenameGuards(Store& store) : store_(store), tree_(store) {}

  // `clientName` must stay at its address until remove(). Adding it again renews the error.
  void add(const std::string* clientName, InodeId inode);
  void remove(const std::string* clientName, InodeId inode);
  void noteMoved(InodeId inode) { tree_.noteMoved(inode); }
  bool empty() const { return guards_.empty(); }
  bool contains(InodeId inode) const { return guards_.contains(inode); }
  // The guard of an inode without a name has no effect.
  bool hasName(InodeId inode) const;

  // Whether admitRename() would return false for this file. It uses no error up.
  bool refusesRenameOf(InodeId file, const std::string& clientName) const;
  // False: the rename has to fail, and the log says why. The next one of `top` is admitted. A
  // client passes its own guards, because it knows what it has lost.
  bool admitRename(InodeId top, const std::string& clientName);

 private:
  struct Guard {
    std::set<const std::string*> clients;
    std::set<InodeId> refused;  // the inodes at or above it whose rename has failed

    bool isOfOthers(const std::string& clientName) const;
  };

  Store& store_;
  std::map<InodeId, Guard> guards_;  // those that no rename has moved yet
  DirectoryTree tree_;               // of guards_
};

}  // namespace trainfs::mds
