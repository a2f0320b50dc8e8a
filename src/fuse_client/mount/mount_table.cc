#include "fuse_client/mount/mount_table.h"

#include <fstream>

#include "mounting/fstab.h"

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
  std::string options;
  for (const auto& line : mounting::readFstab())
    if (line.mountPoint == mountPoint) options = line.options;
  return options;
}

std::optional<MountLine> mountOf(int fd) {
  std::ifstream facts("/proc/self/fdinfo/" + std::to_string(fd));
  for (std::string name, value; facts >> name >> value;)
    if (name == "mnt_id:") return lastMountWith(&MountLine::id, value);
  return std::nullopt;
}

}  // namespace trainfs::client
