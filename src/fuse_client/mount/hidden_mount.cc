#include "fuse_client/mount/hidden_mount.h"

#include <fcntl.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <cerrno>
#include <utility>

#include "protocol/hidden_root.h"

namespace trainfs::client {

HiddenMount::HiddenMount(std::string mountPoint, const std::function<bool()>& mount)
    : mountPoint_(std::move(mountPoint)) {
  auto mounted = mounted_.get_future();
  entry_ = std::async(std::launch::async, &HiddenMount::run, this, mount);
  isMounted_ = mounted.get();
}

HiddenMount::~HiddenMount() {
  if (entry_.valid()) wanted_.set_value(false);
}

// Before Linux 6.15, only a mount in the caller's namespace can be bound. If the namespace cannot
// be made private, as in a chroot, other processes see the root for a moment.
Result<Descriptor> HiddenMount::run(const std::function<bool()>& mount) {
  auto wanted = wanted_.get_future();
  if (unshare(CLONE_NEWNS) == 0) ::mount(nullptr, "/", nullptr, MS_REC | MS_SLAVE, nullptr);
  const bool isMounted = mount();
  mounted_.set_value(isMounted);
  if (!isMounted) return Errno(ENODEV);
  Result<Descriptor> entry = Errno(ECANCELED);
  if (wanted.get()) {
    // glibc 2.34 has no wrappers for these calls.
    const std::string path = mountPoint_ + "/" + std::string(kHiddenRootEntry);
    const long tree = syscall(SYS_open_tree, AT_FDCWD, path.c_str(), OPEN_TREE_CLONE | O_CLOEXEC);
    entry = tree < 0 ? Result<Descriptor>(Errno(errno)) : Descriptor(static_cast<int>(tree));
  }
  umount2(mountPoint_.c_str(), MNT_DETACH);
  return entry;
}

Status HiddenMount::show() {
  wanted_.set_value(true);
  const auto entry = entry_.get();
  if (!entry) return entry.error();
  if (syscall(SYS_move_mount, **entry, "", AT_FDCWD, mountPoint_.c_str(),
              MOVE_MOUNT_F_EMPTY_PATH) != 0)
    return Errno(errno);
  return Done{};
}

}  // namespace trainfs::client
