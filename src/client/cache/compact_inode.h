// What remains of an unused inode while the entry table names it: enough to answer a lookup and to
// open the file without the MDS, in a fraction of the memory. Inodes owns these and drops them on
// recalls.
#pragma once

#include <memory>
#include <string>

#include "client/cache/inode.h"
#include "client/cache/shared_values.h"
#include "trainfs/types.h"

namespace trainfs::client {

struct CompactInode {
  // Returns null if the inode's state may not be cached.
  static std::unique_ptr<CompactInode> of(const InodeState& inode, SharedValues& values)
      REQUIRES(inode.mutex);
  // Moves the state into a new Inode whose stamps are set.
  void restore(InodeState& inode) REQUIRES(inode.mutex);

  Attributes attributes;
  InodeId parent;
  std::shared_ptr<const Layout> layout;
  std::shared_ptr<const std::string> data;
  std::shared_ptr<const std::string> linkTarget;
  InodeState::Acls acls;
};

}  // namespace trainfs::client
