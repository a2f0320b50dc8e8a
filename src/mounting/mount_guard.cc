#include "mounting/mount_guard.h"

#include <fcntl.h>
#include <linux/magic.h>
#include <sys/ioctl.h>
#include <sys/mount.h>
#include <sys/vfs.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstring>
#include <filesystem>

#include "base/mountinfo.h"

namespace trainfs::mounting {
namespace {

constexpr const char* kCoverSource = "trainfs-not-mounted";

// From <linux/fs.h>, which conflicts with <sys/mount.h> in glibc 2.36.
constexpr auto kGetFlags = _IOR('f', 1, long), kSetFlags = _IOW('f', 2, long);  // NOLINT
constexpr int kImmutableFlag = 0x10;

MountLine topMountAt(const std::string& mountPoint) {
  MountLine top;
  for (const MountLine& line : readMountLines())
    if (line.mountPoint == mountPoint) top = line;
  return top;
}

// On a shared file system, the flag would affect all nodes.
bool isLocal(const Descriptor& directory) {
  constexpr std::array<uint32_t, 6> kLocalTypes = {EXT4_SUPER_MAGIC,      XFS_SUPER_MAGIC,
                                                   BTRFS_SUPER_MAGIC,     F2FS_SUPER_MAGIC,
                                                   OVERLAYFS_SUPER_MAGIC, TMPFS_MAGIC};
  struct statfs status{};
  return fstatfs(*directory, &status) == 0 &&
         std::ranges::count(kLocalTypes, static_cast<uint32_t>(status.f_type)) != 0;
}

}  // namespace

std::string MountGuard::raise(const std::string& mountPoint) {
  hasCover_ = isCovered(mountPoint);
  if (hasCover_) return {};
  // An automount point and an earlier mount, dead or alive, have no local directory on top.
  if (const auto type = mountTypeAt(mountPoint); type == "autofs" || type.starts_with("fuse"))
    return {};
  Descriptor directory(open(mountPoint.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!directory) return std::strerror(errno);
  int flags = 0;
  bool isImmutable = false;
  if (isLocal(directory) && ioctl(*directory, kGetFlags, &flags) == 0) {
    isImmutable = (flags & kImmutableFlag) != 0;
    flags |= kImmutableFlag;
    if (!isImmutable && ioctl(*directory, kSetFlags, &flags) == 0) {
      isImmutable = true;
      flagged_ = std::move(directory);
    }
  }
  if (isImmutable && !hasEntries(mountPoint)) return {};
  hasCover_ = mount(kCoverSource, mountPoint.c_str(), "tmpfs",
                    MS_RDONLY | MS_NOSUID | MS_NODEV | MS_NOEXEC, "size=4k,mode=755") == 0;
  return hasCover_ ? "" : std::string("cannot mount a tmpfs: ") + std::strerror(errno);
}

void MountGuard::clearFlag() {
  int flags = 0;
  if (!flagged_ || ioctl(*flagged_, kGetFlags, &flags) != 0) return;
  flags &= ~kImmutableFlag;
  if (ioctl(*flagged_, kSetFlags, &flags) == 0) flagged_ = Descriptor();
}

std::string mountTypeAt(const std::string& mountPoint) {
  return topMountAt(mountPoint).type;
}

std::string mountSourceAt(const std::string& mountPoint) {
  return topMountAt(mountPoint).source;
}

bool isCovered(const std::string& mountPoint) {
  const MountLine top = topMountAt(mountPoint);
  return top.type == "tmpfs" && top.source == kCoverSource;
}

void removeCover(const std::string& mountPoint) {
  if (isCovered(mountPoint)) umount2(mountPoint.c_str(), MNT_DETACH);
}

bool hasEntries(const std::string& directory) {
  std::error_code ignored;
  return std::filesystem::directory_iterator(directory, ignored) !=
         std::filesystem::directory_iterator();
}

}  // namespace trainfs::mounting
