// Creates, removes and renames directory entries, with the permission checks and errors of Linux.
#pragma once

#include <string>

#include "library/ops/paths.h"

namespace trainfs::library {

// Whether the user may add an entry to the place's parent.
Task<Done> mayCreate(Call& call, const Place& place);

// mkdir, mknod and symlink. It fills in the parent and the name of `op`.
Task<Done> makeNode(Call& call, std::string path, client::CreateOp op);
Task<Done> makeLink(Call& call, std::string existing, std::string path);
Task<Done> removeFile(Call& call, std::string path);
Task<Done> removeDirectory(Call& call, std::string path);
Task<Done> renameEntry(Call& call, std::string from, std::string to, int flags);

}  // namespace trainfs::library
