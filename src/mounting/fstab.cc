#include "mounting/fstab.h"

#include <mntent.h>

#include <cstdlib>
#include <filesystem>

namespace trainfs::mounting {

bool FstabLine::has(std::string_view option) const {
  return ("," + options + ",").find("," + std::string(option) + ",") != std::string::npos;
}

std::vector<FstabLine> readFstab() {
  const char* path = std::getenv("LIBMOUNT_FSTAB");
  FILE* file = setmntent(path != nullptr ? path : _PATH_MNTTAB, "re");
  if (file == nullptr) return {};
  std::vector<FstabLine> lines;
  while (const mntent* line = getmntent(file))
    if (const std::string_view type = line->mnt_type; type == "trainfs" || type == "fuse.trainfs")
      lines.push_back({line->mnt_fsname, normalPath(line->mnt_dir), line->mnt_opts});
  endmntent(file);
  return lines;
}

std::string normalPath(const std::string& path) {
  std::error_code ignored;
  std::string normal = std::filesystem::absolute(path, ignored).lexically_normal().string();
  if (normal.size() > 1 && normal.ends_with('/')) normal.pop_back();
  return normal;
}

}  // namespace trainfs::mounting
