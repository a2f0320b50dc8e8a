#include "backup/restore/restored_settings.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <sys/ioctl.h>

namespace trainfs::tfs {
namespace {

// Returns an errno. It changes only what differs, because another name of an immutable file may
// have been first.
int setProjectAndFlags(const Folder& parent, const std::string& name,
                       const backup::StoredEntry& entry) {
  constexpr uint32_t kChattrFlags = FS_IMMUTABLE_FL | FS_APPEND_FL | FS_NODUMP_FL | FS_NOATIME_FL |
                                    FS_SYNC_FL | FS_DIRSYNC_FL | FS_PROJINHERIT_FL;
  const Descriptor file(
      openat(parent.fd(), name.c_str(), O_RDONLY | O_NONBLOCK | O_NOFOLLOW | O_CLOEXEC));
  fsxattr extended{};
  if (!file || ioctl(*file, FS_IOC_FSGETXATTR, &extended) != 0) return errno;
  if (std::exchange(extended.fsx_projid, entry.project) != entry.project &&
      ioctl(*file, FS_IOC_FSSETXATTR, &extended) != 0)
    return errno;
  uint32_t flags = 0;
  if (ioctl(*file, FS_IOC_GETFLAGS, &flags) != 0) return errno;
  uint32_t wanted = (flags & ~kChattrFlags) | (entry.flags & kChattrFlags);
  return wanted == flags || ioctl(*file, FS_IOC_SETFLAGS, &wanted) == 0 ? 0 : errno;
}

struct SettingsWalk {
  static constexpr uint64_t kWarningsMax = 20;

  void visit(backup::NodeId id, const Folder& parent, const std::string& name) {
    int code = 0;
    try {
      if (tree[id].isDirectory) {
        const Folder folder = parent.open(name);
        for (const auto child : tree.childrenOf(id))
          if (isPresent[child]) visit(child, folder, std::string(tree[child].name));
      }
      const auto& entry = tree.entryOf(id);
      if ((entry.isDirectory() || entry.isRegular()) && (entry.flags != 0 || entry.project != 0))
        code = setProjectAndFlags(parent, name, entry);
    } catch (const Failure& error) {
      code = error.code;
    }
    if (code == 0) return;
    if (firstCode == 0) firstCode = code;
    if (++failures <= kWarningsMax)
      warn("cannot set the project and flags of " + parent.pathOf(name) + ": " +
           std::strerror(code));
  }

  const backup::MergedTree& tree;
  const std::vector<bool>& isPresent;
  const Warn& warn;
  uint64_t failures = 0;
  int firstCode = 0;
};

}  // namespace

Failure applyProjectsAndFlags(const backup::MergedTree& tree, const std::vector<bool>& isPresent,
                              const Folder& target, const Warn& warn) {
  SettingsWalk walk{tree, isPresent, warn};
  walk.visit(backup::kRootNode, target, ".");
  if (walk.failures == 0) return {};
  return {walk.firstCode, "the files are restored, but " + std::to_string(walk.failures) +
                              " entries lack their projects or flags; set them with `tfs project` "
                              "and chattr"};
}

}  // namespace trainfs::tfs
