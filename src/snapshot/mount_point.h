// Mount points that exist only in the mount namespace of this process.
#pragma once

#include <string>

namespace trainfs::tfs {

// Makes sure that the absolute `path` is a directory, and changes no file system for that. If it is
// missing, a read-only directory with the same entries and the path replaces its nearest parent.
// The process must have a namespace of its own, whose mounts do not propagate. Throws Failure.
void provideMountPoint(const std::string& path);

}  // namespace trainfs::tfs
