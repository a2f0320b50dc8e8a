// A mount whose client was killed stays in the tree, and answers nobody.
#pragma once

#include <string>

namespace trainfs::client {

// Takes such mounts of trainfs away from `mountPoint`, which is absolute. Returns which one of
// another file system is in the way, or an empty string.
std::string removeDeadMounts(const std::string& mountPoint);

}  // namespace trainfs::client
