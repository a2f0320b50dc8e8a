#include "fuse_client/mount/dead_mount.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/mount.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <cerrno>

#include "fuse_client/mount/mount_table.h"

namespace trainfs::client {

namespace {

// Holds on to what is mounted there now: somebody else may be about to mount there, too.
class Place {
 public:
  explicit Place(const std::string& path)
      : fd_(open(path.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC)),
        path_("/proc/self/fd/" + std::to_string(fd_)) {}
  ~Place() {
    if (fd_ >= 0) close(fd_);
  }
  Place(const Place&) = delete;

  // The kernel may know the attributes still. This it asks of the client each time, which needs no
  // server to answer.
  bool isDead() const {
    return getxattr(path_.c_str(), "system.trainfs.features", nullptr, 0) < 0 &&
           (errno == ENOTCONN || errno == ECONNABORTED);
  }
  std::optional<MountLine> mount() const { return mountOf(fd_); }
  bool detach() const { return umount2(path_.c_str(), MNT_DETACH) == 0; }

 private:
  int fd_;
  std::string path_;
};

}  // namespace

std::string removeDeadMounts(const std::string& mountPoint) {
  for (;;) {
    Place place(mountPoint);
    if (!place.isDead()) return {};
    auto mount = place.mount();
    if (!mount) return {};  // somebody else has taken it away
    if (mount->type != kMountType || !place.detach())
      return "a " + mount->type + " mount whose daemon has exited is still at " +
             mount->mountPoint + ": unmount it first (umount -l " + mount->mountPoint + ")";
    spdlog::warn("unmounted the dead mount at {}: its client had exited", mountPoint);
  }
}

}  // namespace trainfs::client
