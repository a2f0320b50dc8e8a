// Creates, removes and renames directory entries, with the permission checks and errors of Linux.
#pragma once

#include <string>

#include "library/ops/paths.h"

namespace trainfs::library {

// Whether the user may add an entry to the place's parent.
Task<Status> mayCreate(Call& call, const Place& place);

// mkdir, mknod and symlink. It fills in the parent and the name of `op`.
Task<Status> makeNode(Call& call, std::string path, client::CreateOp op);
Task<Status> makeLink(Call& call, std::string existing, std::string path);
Task<Status> removeFile(Call& call, std::string path);
Task<Status> removeDirectory(Call& call, std::string path);
Task<Status> renameEntry(Call& call, std::string from, std::string to, int flags);

}  // namespace trainfs::library
