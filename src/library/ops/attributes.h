// Attributes and extended attributes of an inode, with the permission checks and errors of Linux.
#pragma once

#include <string>

#include "library/ops/call.h"
#include "trainfs.h"

namespace trainfs::library {

struct trainfs_stat describe(const Found& found);

Task<Status> changeMode(Call& call, const Found& found, uint32_t mode);
Task<Status> changeOwner(Call& call, const Found& found, uint32_t uid, uint32_t gid);
Task<Status> changeTimes(Call& call, const Found& found, trainfs_time atime, trainfs_time mtime);
// It checks no permission, because an open file needs none.
Task<Status> changeSize(Call& call, const Found& found, uint64_t sizeBytes);

Task<Result<std::string>> readXattr(Call& call, const Found& found, std::string name);
Task<Status> writeXattr(Call& call, const Found& found, SetXattrOp op);
Task<Status> removeXattr(Call& call, const Found& found, std::string name);
Task<Result<std::string>> listXattrs(Call& call, const Found& found);  // each with a NUL byte

}  // namespace trainfs::library
