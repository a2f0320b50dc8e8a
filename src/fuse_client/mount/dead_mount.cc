#include "fuse_client/mount/dead_mount.h"

#include <fcntl.h>
#include <spdlog/spdlog.h>
#include <sys/mount.h>
#include <sys/xattr.h>

#include <cerrno>

#include "fuse_client/mount/mount_table.h"
#include "trainfs/base/descriptor.h"

namespace trainfs::client {

std::string removeDeadMounts(const std::string& mountPoint) {
  for (;;) {
    // It pins what is mounted there now, because another process may be about to mount there too.
    const Descriptor place(open(mountPoint.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC));
    const std::string path = "/proc/self/fd/" + std::to_string(*place);
    // The kernel may have cached the attributes, but not this. The client needs no server for it.
    if (getxattr(path.c_str(), "system.trainfs.features", nullptr, 0) >= 0 ||
        (errno != ENOTCONN && errno != ECONNABORTED))
      return {};
    auto mount = mountOf(*place);
    if (!mount) return {};  // somebody else has taken it away
    if (mount->type != kMountType || umount2(path.c_str(), MNT_DETACH) != 0)
      return "a " + mount->type + " mount whose daemon has exited is still at " +
             mount->mountPoint + ": unmount it first (umount -l " + mount->mountPoint + ")";
    spdlog::warn("unmounted the dead mount at {}: its client had exited", mountPoint);
  }
}

}  // namespace trainfs::client
