// Which inodes the changelog leaves out from kLevelBackups on: those of administrators' snapshots
// and work directories. Reads a view, on any thread. docs/formats/mds-rpc.md, "The changelog".
#pragma once

#include "mds/state/store/store.h"
#include "trainfs/types.h"

namespace trainfs::mds {

// Whether the inode has kUncharged, and so has each directory between it and a `.snapshots`.
// The mark alone is not enough, because it stays on what root moves or links out of such a tree.
// Where the way up leaves this MDT, the rest is assumed to fit. False if the inode is missing or
// corrupt.
bool isInUnloggedTree(const View& view, InodeId inode);

// False if the inode is missing or corrupt.
bool hasUnchargedMark(const View& view, InodeId inode);

}  // namespace trainfs::mds
