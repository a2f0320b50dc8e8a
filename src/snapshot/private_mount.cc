#include "snapshot/private_mount.h"

#include <fcntl.h>
#include <sched.h>
#include <sys/mount.h>

#include <cstdlib>
#include <filesystem>

#include "admin/cluster/key_choice.h"
#include "admin/cluster/mount_attributes.h"
#include "auth/keyring.h"
#include "base/server_list.h"
#include "process/subprocess.h"

namespace trainfs::tfs {
namespace {

constexpr int kRenamesFollowedMax = 5;

// The directory above the mount point keeps other users out.
class PrivateMountPoint {
 public:
  PrivateMountPoint() : top_(std::filesystem::temp_directory_path() / "trainfs-snapshot-XXXXXX") {
    if (mkdtemp(top_.data()) == nullptr || mkdir(path().c_str(), S_IRWXU) != 0)
      failAt("create", top_);
  }
  ~PrivateMountPoint() {
    umount2(path().c_str(), MNT_DETACH | UMOUNT_NOFOLLOW);
    rmdir(path().c_str());
    rmdir(top_.c_str());
  }
  PrivateMountPoint(const PrivateMountPoint&) = delete;
  PrivateMountPoint& operator=(const PrivateMountPoint&) = delete;

  std::string path() const { return top_ + "/mount"; }

 private:
  std::string top_;
};

void runPrivateClient(const Mount& fileSystem, const std::string& point) {
  const auto client = findOwnProgram("trainfs-client", "src/fuse_client");
  if (client.empty())
    throw Failure(ENOPKG, "cannot mount the file system: trainfs-client is not installed");
  std::vector<std::string> words = {"trainfs-client", "-o", "uring=off,nolocal_reads"};
  if (const auto keyring = chooseKey(fileSystem).keyring)
    words.insert(words.end(), {"--key", keyring->file()});
  words.insert(words.end(), {serverListText(fileSystem.servers) + ":/" + fileSystem.fsname, point});
  // The client has a timeout of its own.
  const auto ended = Subprocess(client, std::move(words)).wait();
  if (ended.status != 0) throw Failure(ENODEV, "cannot mount the file system: " + ended.output);
}

std::optional<Folder> openWithoutSymlinks(const Folder& root, const std::string& path) {
  std::optional<Folder> folder = root.open(".");
  for (const auto& name : std::filesystem::path(path).relative_path())
    if (folder) folder = folder->tryOpen(name);
  return folder;
}

}  // namespace

Folder mountPrivately(const Mount& fileSystem) {
  if (unshare(CLONE_NEWNS) != 0)
    throw Failure(EPERM,
                  "cannot mount the file system: that needs root with CAP_SYS_ADMIN; see "
                  "manager-snapshots.conf.example");
  // This fails in a chroot. An unmount could then reach the rest of the node.
  const bool isIsolated = ::mount(nullptr, "/", nullptr, MS_REC | MS_SLAVE, nullptr) == 0;
  const auto others = isIsolated ? trainfsMounts() : std::vector<Mount>();
  const PrivateMountPoint point;
  runPrivateClient(fileSystem, point.path());
  Descriptor root(::open(point.path().c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  if (!root) failAt("open", point.path());
  // The copies in this namespace would keep their clients running after an unmount.
  for (const auto& other : others) umount2(other.point.c_str(), MNT_DETACH | UMOUNT_NOFOLLOW);
  return {std::move(root), "/"};
}

Folder openByInode(const Folder& root, InodeId directory) {
  for (int attempt = 0; attempt < kRenamesFollowedMax; ++attempt) {
    const auto names = readNames(root.procPath("."), directory);
    const int error = !names ? names.error().code() : names->empty() ? ESTALE : 0;
    if (error == ESTALE || error == ENOENT) throw Failure(ESTALE, "the directory has been removed");
    if (error != 0) failAt("find", "the directory", error);
    const std::string& path = names->front().path;
    if (path.empty()) failAt("find", "the directory", ENAMETOOLONG);
    auto opened = openWithoutSymlinks(root, path);
    if (opened && opened->stat().st_ino == directory.value) return *std::move(opened);
  }
  throw Failure(EBUSY, "the directory keeps being renamed");
}

}  // namespace trainfs::tfs
