// What the flags `i` (immutable) and `a` (append only) of chattr(1) forbid who opens a file, or has
// it open. Linux has these rules in its VFS and in each file system, for inodes that it knows to
// have the flags; of a FUSE file system it knows none. What they forbid for names and attributes
// the MDS refuses.
#pragma once

#include <fcntl.h>
#include <linux/falloc.h>
#include <linux/fs.h>

#include "client/cache/attribute_view.h"
#include "client/cache/inodes.h"

namespace trainfs::client {

inline uint32_t flagsOf(Inode& inode) {
  return AttributeView(inode).lastKnown().flags;
}

// may_open(), for writing.
inline bool mayOpenToWrite(uint32_t flags, int openFlags) {
  if (flags & FS_IMMUTABLE_FL) return false;
  return !(flags & FS_APPEND_FL) || (openFlags & O_APPEND);
}

// vfs_fallocate(); writes to an immutable file FileWrites refuses, whenever it was opened.
inline bool mayAllocate(uint32_t flags, int mode) {
  if (flags & FS_IMMUTABLE_FL) return false;
  return !(flags & FS_APPEND_FL) || !(mode & ~FALLOC_FL_KEEP_SIZE);
}

}  // namespace trainfs::client
