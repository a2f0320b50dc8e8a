#include "fuse_client/mount/mount_table.h"

#include <algorithm>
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

// With these, a path is at or below another if it starts with that one.
std::string withFinalSlash(const std::string& path) {
  return path.ends_with('/') ? path : path + "/";
}

}  // namespace

bool meetsMountOnTop(const std::vector<MountLine>& mounts, dev_t device, const std::string& anchor,
                     const std::string& path) {
  const std::string top = withFinalSlash(anchor), walked = withFinalSlash(top + path);
  return std::ranges::any_of(mounts, [&](const MountLine& own) {
    if (device == 0 ? own.type != kMountType : own.device != device) return false;
    const std::string root = withFinalSlash(own.root), point = withFinalSlash(own.mountPoint);
    return top.starts_with(root) && std::ranges::any_of(mounts, [&](const MountLine& above) {
             if (above.parentId != own.id || !above.mountPoint.starts_with(point)) return false;
             const auto covered = withFinalSlash(root + above.mountPoint.substr(point.size()));
             // The caller has the anchor open, so a mount at or above it hides nothing.
             return covered.size() > top.size() &&
                    (walked.starts_with(covered) || covered.starts_with(walked));
           });
  });
}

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
