#include "fuse_client/mount/mount_table.h"

#include <mntent.h>

#include <cstdlib>
#include <fstream>

namespace trainfs::client {

namespace {

std::optional<MountLine> lastMountWith(std::string MountLine::* field, const std::string& value) {
  std::optional<MountLine> found;
  for (const MountLine& each : readMountLines())
    if (each.*field == value) found = each;
  return found;
}

}  // namespace

std::optional<MountLine> mountAt(const std::string& mountPoint) {
  return lastMountWith(&MountLine::mountPoint, mountPoint);
}

std::string optionsInFstab(const std::string& mountPoint) {
  const char* path = std::getenv("LIBMOUNT_FSTAB");
  FILE* file = setmntent(path != nullptr ? path : _PATH_MNTTAB, "re");
  if (file == nullptr) return {};
  std::string options;
  while (const mntent* line = getmntent(file))
    if (line->mnt_dir == mountPoint) options = line->mnt_opts;
  endmntent(file);
  return options;
}

std::optional<MountLine> mountOf(int fd) {
  std::ifstream facts("/proc/self/fdinfo/" + std::to_string(fd));
  for (std::string name, value; facts >> name >> value;)
    if (name == "mnt_id:") return lastMountWith(&MountLine::id, value);
  return std::nullopt;
}

}  // namespace trainfs::client
