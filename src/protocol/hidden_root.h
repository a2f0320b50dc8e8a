// A snapshot mount is a bind mount of the only entry of its FUSE root. The mount table therefore
// has this name in front of the directory that it shows. See docs/design/snapshot-mounts.md.
#pragma once

#include <string>
#include <string_view>

namespace trainfs {

inline constexpr std::string_view kHiddenRootEntry = ".trainfs-snapshot";

// Turns the root field of the mount table into a path below the directory that was mounted.
inline std::string withoutHiddenRoot(const std::string& root) {
  const std::string entry = "/" + std::string(kHiddenRootEntry);
  if (root == entry) return "/";
  return root.starts_with(entry + "/") ? root.substr(entry.size()) : root;
}

}  // namespace trainfs
