// The attributes of a new inode. The MDS stores them, and a client that creates the inode locally
// shows them before that. Pure.
#pragma once

#include <linux/fs.h>
#include <sys/stat.h>

#include <cstdint>

#include "trainfs/protocol/absent_xattrs.h"
#include "trainfs/protocol/batch.h"
#include "trainfs/types.h"

namespace trainfs {

struct InodeRequest {
  InodeId inode;
  uint32_t mode = 0;           // with the file type
  uint32_t uid = 0, gid = 0;   // of the caller
  bool maySetGroupId = false;  // the caller is privileged, or in the directory's group
  uint64_t device = 0;
  uint64_t targetBytes = 0;  // of a symlink
  Time time;
};

// As in ext4.
inline uint32_t inheritedFlags(const Attributes& directory, uint32_t mode) {
  uint32_t inherited = FS_NODUMP_FL | FS_NOATIME_FL | kUncharged;
  if (S_ISREG(mode) || S_ISDIR(mode)) inherited |= FS_SYNC_FL;
  if (S_ISDIR(mode)) inherited |= FS_DIRSYNC_FL | FS_PROJINHERIT_FL;
  return directory.flags & inherited;
}

// As in Linux's inode_init_owner(): a subdirectory inherits the set-group-ID bit, and an executable
// file loses it unless the caller may set it.
inline uint32_t newInodeMode(const InodeRequest& request, const Attributes& directory) {
  const uint32_t mode = request.mode & (S_IFMT | ALLPERMS);
  if (S_ISLNK(mode)) return S_IFLNK | ACCESSPERMS;
  if ((directory.mode & S_ISGID) == 0) return mode;
  if (S_ISDIR(mode)) return mode | S_ISGID;
  return (mode & S_IXGRP) != 0 && !request.maySetGroupId ? mode & ~uint32_t{S_ISGID} : mode;
}

// Applies neither a umask nor a default ACL.
inline Attributes newInodeAttributes(const InodeRequest& request, const Attributes& directory) {
  Attributes made{.inode = request.inode,
                  .mode = newInodeMode(request, directory),
                  .uid = request.uid,
                  .gid = inheritedGroup(directory, request.gid),
                  .links = S_ISDIR(request.mode) ? 2U : 1U,
                  .flags = inheritedFlags(directory, request.mode),
                  .absentXattrs = kNoXattrs,
                  .project = inheritedProject(directory)};
  made.atime = made.mtime = made.ctime = made.btime = request.time;
  if (S_ISCHR(made.mode) || S_ISBLK(made.mode)) made.device = request.device;
  if (S_ISLNK(made.mode)) made.sizeBytes = request.targetBytes;
  if (S_ISDIR(made.mode)) made.sizeBytes = made.usedBytes = kDirectoryBytes;
  return made;
}

}  // namespace trainfs
