// The trainfs lines of fstab(5).
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace trainfs::mounting {

struct FstabLine {
  std::string source, mountPoint, options;

  // `option` includes its value, if it has one.
  bool has(std::string_view option) const;
};

// Mount points have no trailing slash. $LIBMOUNT_FSTAB counts as for mount(8).
std::vector<FstabLine> readFstab();

// An absolute path without ".", ".." or a trailing slash. It does not touch the file system.
std::string normalPath(const std::string& path);

}  // namespace trainfs::mounting
