#include "snapshot/mount_point.h"

#include <fcntl.h>
#include <sys/mount.h>
#include <sys/syscall.h>
#include <unistd.h>

#include <filesystem>

#include "snapshot/entries.h"

namespace trainfs::tfs {
namespace {

constexpr size_t kEntriesBesideMountPointMax = 4096;
constexpr mode_t kMountPointMode = 0755;

// An entry that cannot be shown is left out. Its users then get ENOENT or EROFS.
void showEntryIn(const Folder& from, const std::string& name, int into) {
  constexpr int kItself = AT_SYMLINK_NOFOLLOW | AT_NO_AUTOMOUNT;
  struct statx status{};
  if (statx(from.fd(), name.c_str(), kItself | AT_STATX_DONT_SYNC, STATX_TYPE, &status) != 0)
    return;
  const Descriptor entry(
      static_cast<int>(syscall(SYS_open_tree, from.fd(), name.c_str(),
                               kItself | AT_RECURSIVE | OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC)));
  const bool isDirectory = S_ISDIR(status.stx_mode);
  if ((isDirectory ? mkdirat(into, name.c_str(), 0) : mknodat(into, name.c_str(), S_IFREG, 0)) != 0)
    return;
  if (syscall(SYS_move_mount, *entry, "", into, name.c_str(), MOVE_MOUNT_F_EMPTY_PATH) != 0)
    unlinkat(into, name.c_str(), isDirectory ? AT_REMOVEDIR : 0);
}

}  // namespace

void provideMountPoint(const std::string& path) {
  std::error_code ignored;
  std::filesystem::path parent = path;
  while (!std::filesystem::is_directory(parent, ignored) && parent.has_relative_path())
    parent = parent.parent_path();
  if (parent == path) return;
  const auto check = [&](bool succeeded, int error = 0) {
    if (succeeded) return;
    const int code = error != 0 ? error : errno;
    throw Failure(code, "cannot provide the mount point " + path + ": " + std::strerror(code) +
                            "; create it as an empty directory");
  };
  const auto missing = std::filesystem::path(path).lexically_relative(parent);
  const Folder old(parent);
  const auto names = old.list();
  check(names.size() <= kEntriesBesideMountPointMax, E2BIG);

  const Descriptor tmpfs(static_cast<int>(syscall(SYS_fsopen, "tmpfs", FSOPEN_CLOEXEC)));
  check(tmpfs && syscall(SYS_fsconfig, *tmpfs, FSCONFIG_CMD_CREATE, nullptr, nullptr, 0) == 0);
  const Descriptor top(static_cast<int>(syscall(SYS_fsmount, *tmpfs, FSMOUNT_CLOEXEC, 0)));
  check(top && syscall(SYS_move_mount, *top, "", old.fd(), "",
                       MOVE_MOUNT_F_EMPTY_PATH | MOVE_MOUNT_T_EMPTY_PATH) == 0);
  std::filesystem::path made;
  for (const auto& name : missing)
    check(mkdirat(*top, (made /= name).c_str(), kMountPointMode) == 0);
  for (const auto& name : names) showEntryIn(old, name, *top);
  // Whatever was written here would vanish with the process.
  mount_attr readOnly{.attr_set = MOUNT_ATTR_RDONLY};
  check(syscall(SYS_mount_setattr, *top, "", AT_EMPTY_PATH, &readOnly, sizeof readOnly) == 0);
  // Lookups do not enter a mount on the root directory.
  if (!parent.has_relative_path()) check(fchdir(*top) == 0 && chroot(".") == 0);
}

}  // namespace trainfs::tfs
