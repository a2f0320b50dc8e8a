#include "snapshot/private_mount.h"

#include <fcntl.h>
#include <sched.h>
#include <sys/mount.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <unistd.h>

#include <array>
#include <cstdio>
#include <cstdlib>
#include <filesystem>

#include "admin/cluster/key_choice.h"
#include "admin/cluster/mount_attributes.h"
#include "auth/keyring.h"
#include "base/server_list.h"
#include "process/subprocess.h"
#include "snapshot/mount_point.h"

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

[[noreturn]] void failToMountPrivately(int code, const std::string& reason) {
  throw Failure(code, "cannot mount the file system: " + reason);
}

// False in a chroot, where mounts and unmounts can still reach the rest of the node.
bool enterOwnMountNamespace() {
  if (unshare(CLONE_NEWNS) != 0)
    failToMountPrivately(EPERM,
                         "that needs root with CAP_SYS_ADMIN, and /dev/fuse; for a manager, see "
                         "manager-snapshots.conf.example");
  return ::mount(nullptr, "/", nullptr, MS_REC | MS_SLAVE, nullptr) == 0;
}

enum class MountHandle : uint8_t { kDirectory, kAttachable };

// The client stays in a namespace without its mount, so it does not keep that mount alive.
Descriptor runPrivateClient(std::vector<std::string> words, MountHandle handle) {
  const auto others = enterOwnMountNamespace() ? trainfsMounts() : std::vector<Mount>();
  const auto client = findOwnProgram("trainfs-client", "src/fuse_client");
  if (client.empty()) failToMountPrivately(ENOPKG, "trainfs-client is not installed");
  const PrivateMountPoint point;
  words.push_back(point.path());
  // The client has a timeout of its own.
  const auto ended = Subprocess(client, std::move(words)).wait();
  if (ended.status != 0) failToMountPrivately(ENODEV, ended.output);
  Descriptor root(handle == MountHandle::kDirectory
                      ? ::open(point.path().c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC)
                      : static_cast<int>(syscall(SYS_open_tree, AT_FDCWD, point.path().c_str(),
                                                 OPEN_TREE_CLONE | OPEN_TREE_CLOEXEC)));
  if (!root) failAt("open", point.path());
  // The copies in this namespace would keep their clients running after an unmount.
  for (const auto& other : others) umount2(other.point.c_str(), MNT_DETACH | UMOUNT_NOFOLLOW);
  return root;
}

// What the helper process sends: a descriptor, or else why it has failed.
struct MountReply {
  struct {
    int code = EIO;
    std::array<char, 4096> text{"the process that makes the mount has died"};
  } failure;
  iovec part{&failure, sizeof failure};
  alignas(cmsghdr) std::array<char, CMSG_SPACE(sizeof(int))> control{};
  msghdr message{.msg_iov = &part, .msg_iovlen = 1};

  cmsghdr* addRights() {
    message.msg_control = control.data();
    message.msg_controllen = control.size();
    return CMSG_FIRSTHDR(&message);
  }
};

[[noreturn]] void becomeMountHelper(int socket, std::vector<std::string> words,
                                    MountHandle handle) {
  setsid();
  MountReply reply;
  Descriptor root;
  try {
    root = runPrivateClient(std::move(words), handle);
    cmsghdr* rights = reply.addRights();
    const int fd = *root;
    *rights = {.cmsg_len = CMSG_LEN(sizeof fd), .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS};
    std::memcpy(CMSG_DATA(rights), &fd, sizeof fd);
  } catch (const std::exception& error) {
    if (const auto* known = dynamic_cast<const Failure*>(&error)) reply.failure.code = known->code;
    std::snprintf(reply.failure.text.data(), reply.failure.text.size(), "%s", error.what());
  }
  sendmsg(socket, &reply.message, MSG_NOSIGNAL);
  _exit(0);
}

// A helper in a session of its own makes the mount. If this process is killed meanwhile, the helper
// still removes the mount point, and the mount ends with it.
Descriptor mountInHelper(const Mount& fileSystem, const std::string& source, MountHandle handle) {
  std::vector<std::string> words = {"trainfs-client", "-o", "uring=off,nolocal_reads"};
  const auto key = chooseKey(fileSystem);
  if (!key.error.empty()) failToMountPrivately(EPERM, key.error);
  if (key.keyring) words.insert(words.end(), {"--key", key.keyring->file()});
  words.push_back(source);
  std::array<int, 2> ends{};
  if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends.data()) != 0)
    failAt("create", "a socket");
  const Descriptor socket(ends[0]);
  Descriptor ofHelper(ends[1]);
  const pid_t helper = fork();
  if (helper < 0) failAt("start", "a process");
  if (helper == 0) becomeMountHelper(*ofHelper, std::move(words), handle);
  ofHelper = Descriptor();
  MountReply reply;
  reply.addRights();
  const ssize_t bytes = TEMP_FAILURE_RETRY(recvmsg(*socket, &reply.message, MSG_CMSG_CLOEXEC));
  TEMP_FAILURE_RETRY(waitpid(helper, nullptr, 0));
  const cmsghdr* rights = bytes > 0 ? CMSG_FIRSTHDR(&reply.message) : nullptr;
  if (rights == nullptr) throw Failure(reply.failure.code, reply.failure.text.data());
  int fd = -1;
  std::memcpy(&fd, CMSG_DATA(rights), sizeof fd);
  return Descriptor(fd);
}

std::optional<Folder> openWithoutSymlinks(const Folder& root, const std::string& path) {
  std::optional<Folder> folder = root.open(".");
  for (const auto& name : std::filesystem::path(path).relative_path())
    if (folder) folder = folder->tryOpen(name);
  return folder;
}

}  // namespace

Folder mountPrivately(const Mount& fileSystem) {
  const auto source = serverListText(fileSystem.servers) + ":/" + fileSystem.fsname;
  return {mountInHelper(fileSystem, source, MountHandle::kDirectory), "/"};
}

void mountPrivatelyAt(const Mount& source, const std::string& point) {
  const auto root = mountInHelper(source, source.source, MountHandle::kAttachable);
  std::error_code ignored;
  const auto workingDirectory = std::filesystem::current_path(ignored);
  if (!enterOwnMountNamespace())
    failToMountPrivately(EINVAL, "a private mount is not possible in a chroot; mount " +
                                     source.source + " on " + point);
  provideMountPoint(point);
  if (syscall(SYS_move_mount, *root, "", AT_FDCWD, point.c_str(), MOVE_MOUNT_F_EMPTY_PATH) != 0)
    failAt("mount the file system on", point);
  std::filesystem::current_path(workingDirectory, ignored);  // the new mounts may cover it
}

Folder openByInode(const Folder& root, InodeId directory, const std::string& shownAs) {
  for (int attempt = 0; attempt < kRenamesFollowedMax; ++attempt) {
    const auto names = readNames(root.procPath("."), directory);
    const int error = !names ? names.error().code() : names->empty() ? ESTALE : 0;
    if (error == ESTALE || error == ENOENT) throw Failure(ESTALE, "the directory has been removed");
    if (error != 0) failAt("find", "the directory", error);
    const std::string& path = names->front().path;
    if (path.empty()) failAt("find", "the directory", ENAMETOOLONG);
    auto opened = openWithoutSymlinks(root, path);
    if (!opened || opened->stat().st_ino != directory.value) continue;
    Descriptor copy(fcntl(opened->fd(), F_DUPFD_CLOEXEC, 0));
    if (!copy) failAt("open", path);
    return {std::move(copy), shownAs.empty() ? opened->path() : shownAs};
  }
  throw Failure(EBUSY, "the directory keeps being renamed");
}

}  // namespace trainfs::tfs
