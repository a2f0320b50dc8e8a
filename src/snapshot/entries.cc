#include "snapshot/entries.h"

#include <fcntl.h>
#include <linux/fs.h>
#include <linux/limits.h>
#include <sys/xattr.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <random>
#include <sstream>
#include <thread>

#include "admin/cluster/mount_attributes.h"
#include "admin/cluster/mounts.h"
#include "base/worker_pool.h"
#include "striping/layout_text.h"
#include "trainfs/protocol/changes.h"
#include "trainfs/protocol/ioctls.h"
#include "tree/directory_reader.h"

namespace trainfs::tfs {
namespace {

constexpr int kOpenFolder = O_RDONLY | O_DIRECTORY | O_CLOEXEC;
// Asking for the largest size every time would make the kernel clear 64 KiB per call.
constexpr size_t kSmallXattrBytes = 1024;

// Nothing: there is none, or the entry has gone.
std::optional<std::string> fetchXattr(const std::string& shown, auto fetch) {
  for (const size_t size : {kSmallXattrBytes, size_t{XATTR_SIZE_MAX}}) {
    std::string value(size, '\0');
    if (const ssize_t bytes = fetch(value.data(), size); bytes >= 0) return value.substr(0, bytes);
    if (errno == ENODATA || errno == ENOENT || errno == ESTALE || errno == EOPNOTSUPP)
      return std::nullopt;
    if (errno != ERANGE) break;
  }
  failAt("read the extended attributes of", shown);
}

std::optional<std::string> xattrOf(const Folder& directory, const std::string& name,
                                   const std::string& xattr) {
  return fetchXattr(directory.pathOf(name), [&](char* into, size_t size) {
    return lgetxattr(directory.procPath(name).c_str(), xattr.c_str(), into, size);
  });
}

std::vector<std::string> xattrNamesOf(const Folder& directory, const std::string& name) {
  const auto all = fetchXattr(directory.pathOf(name), [&](char* into, size_t size) {
    return llistxattr(directory.procPath(name).c_str(), into, size);
  });
  std::vector<std::string> names;
  for (size_t at = 0; all && at < all->size(); at += names.back().size() + 1)
    names.emplace_back(all->c_str() + at);
  return names;
}

}  // namespace

std::string joinPath(const std::string& directory, const std::string& name) {
  if (directory.empty() || name.empty()) return directory + name;
  return directory + (directory.back() == '/' ? "" : "/") + name;
}

Folder::Folder(const std::string& path)
    : descriptor_(::open(path.c_str(), kOpenFolder)), path_(path) {
  if (!descriptor_) failAt("open", path);
}

std::string Folder::pathOf(const std::string& name) const {
  return name == "." ? path_ : joinPath(path_, name);
}

std::string Folder::procPath(const std::string& name) const {
  return "/proc/self/fd/" + std::to_string(fd()) + "/" + name;
}

std::string Folder::procPathForChild(const std::string& name) const {
  return "/proc/" + std::to_string(getpid()) + "/fd/" + std::to_string(fd()) + "/" + name;
}

std::vector<std::string> Folder::list() const {
  DirectoryReader reader(fd(), ".");
  std::vector<std::string> names;
  while (const dirent* entry = reader.next()) names.emplace_back(entry->d_name);
  if (const int error = reader.error(); error != 0 && error != ENOENT && error != ESTALE)
    failAt("list", path_, error);
  std::ranges::sort(names);
  return names;
}

std::optional<struct stat> Folder::find(const std::string& name) const {
  struct stat status{};
  if (fstatat(fd(), name.c_str(), &status, AT_SYMLINK_NOFOLLOW) == 0) return status;
  if (errno != ENOENT && errno != ESTALE) failAt("examine", pathOf(name));
  return std::nullopt;
}

struct stat Folder::stat(const std::string& name) const {
  const auto found = find(name);
  if (!found) failAt("examine", pathOf(name), ENOENT);
  return *found;
}

std::optional<Folder> Folder::tryOpen(const std::string& name) const {
  Descriptor opened(openat(fd(), name.c_str(), kOpenFolder | O_NOFOLLOW));
  if (opened) return Folder(std::move(opened), pathOf(name));
  if (errno != ENOENT && errno != ESTALE && errno != ENOTDIR && errno != ELOOP)
    failAt("open", pathOf(name));
  return std::nullopt;
}

Folder Folder::open(const std::string& name) const {
  auto opened = tryOpen(name);
  if (!opened) failAt("open", pathOf(name), find(name) ? ENOTDIR : ENOENT);
  return *std::move(opened);
}

Folder Folder::makePrivate(const std::string& name, std::optional<ino_t> near) const {
  uint32_t mdt = InodeId{near.value_or(0)}.birthMdt();
  if ((near && ioctl(fd(), client::kWantMdt, &mdt) != 0) ||
      mkdirat(fd(), name.c_str(), S_IRWXU) != 0)
    failAt("create", pathOf(name));
  Folder made = open(name);
  const auto status = made.stat();
  if (status.st_uid != geteuid() || (status.st_mode & (S_IRWXG | S_IRWXO)) != 0) {
    unlinkat(fd(), name.c_str(), AT_REMOVEDIR);
    throw Failure(EPERM, pathOf(name) + " was replaced, or this mount changes its owner");
  }
  // Entries must get their ACLs from their source alone.
  if (xattrOf(made, ".", "system.posix_acl_default"))
    fremovexattr(made.fd(), "system.posix_acl_default");
  return made;
}

void Folder::mark(const std::string& name, uint32_t mark, bool remove) const {
  client::MarkRequest request{.marks = mark, .remove = remove ? 1U : 0U};
  if (name != ".") name.copy(request.name.data(), request.name.size() - 1);
  const auto change = [&] { return ioctl(fd(), client::kChangeMarks, &request) == 0; };
  if (change() || (errno == EIO && change())) return;  // EIO: the client has crashed
  // A client ends its session a moment after umount has returned.
  for (auto pause = std::chrono::milliseconds(10); errno == EBUSY; pause *= 2) {
    if (pause > std::chrono::seconds(2))
      throw Failure(EBUSY,
                    pathOf(name) + " is " + mountsOf(name).describe() + "; unmount it first");
    std::this_thread::sleep_for(pause);
    if (change()) return;
  }
  if (errno == EOPNOTSUPP || errno == ENOTTY)
    throw LevelTooLow(EOPNOTSUPP, "snapshots need feature level 7; run `tfs upgrade`");
  if (errno == EINVAL)
    throw LevelTooLow(EACCES,
                      "snapshots with a restricted key need feature level 9; run `tfs upgrade`");
  if (errno == EPERM)
    throw Failure(
        EPERM,
        pathOf(name) + " is immutable, or belongs to another user or to a snapshot that root made");
  failAt("mark", pathOf(name));
}

SnapshotMounts Folder::mountsOf(const std::string& name) const {
  SnapshotMounts mounts;
  const auto text = readMountAttribute(procPath(name), "mounted_by");
  std::istringstream lines(text ? *text : "");
  lines >> mounts.count >> std::ws;
  for (std::string client; std::getline(lines, client);) mounts.clients.push_back(client);
  return mounts;
}

std::string SnapshotMounts::describe() const {
  if (clients.empty()) return count == 0 ? "mounted" : "mounted with another key";
  std::string text = "mounted at ";
  for (const auto& client : clients) text += (&client == &clients.front() ? "" : ", ") + client;
  if (count > clients.size()) text += " and " + std::to_string(count - clients.size()) + " more";
  return text;
}

bool Folder::isImmutable() const {
  int flags = 0;
  return ioctl(fd(), FS_IOC_GETFLAGS, &flags) == 0 && (flags & FS_IMMUTABLE_FL) != 0;
}

std::optional<uint32_t> Folder::marks() const {
  uint32_t marks = 0;
  return ioctl(fd(), client::kGetMarks, &marks) == 0 ? std::optional(marks) : std::nullopt;
}

bool Folder::hasTrueOwners() const {
  return (marks().value_or(0) & kSealedByOwner) == 0;
}

// The mark comes before the directory, so only one that a user has made is ever listed.
bool Folder::hasSnapshots() const {
  if (!find(kSnapshotsName)) return false;
  if (const auto known = marks()) return (*known & kHasSnapshots) != 0;
  return !std::ranges::binary_search(list(), std::string(kSnapshotsName));
}

void requireTrainfs(const Folder& directory) {
  if (mountOf(trainfsMounts(), directory.path()) == nullptr)
    throw Failure(ENOTTY, directory.path() + " is not on a trainfs file system");
}

std::string temporaryName(const std::string& prefix) {
  std::random_device random;
  return prefix + std::to_string((uint64_t{random()} << 32) | random());
}

std::string layoutTextOf(const Folder& directory, const std::string& name) {
  return xattrOf(directory, name, std::string(striping::kLayoutXattr)).value_or("");
}

EntryAttributes readAttributes(const Folder& directory, const std::string& name,
                               const struct stat& status) {
  EntryAttributes attributes{.status = status};
  for (const auto& xattr : xattrNamesOf(directory, name))
    if (auto value = xattrOf(directory, name, xattr)) attributes.xattrs[xattr] = *std::move(value);
  if (S_ISDIR(status.st_mode)) attributes.layout = layoutTextOf(directory, name);
  return attributes;
}

void applyAttributes(const Folder& directory, const std::string& name,
                     const EntryAttributes& wanted) {
  const auto& status = wanted.status;
  const auto present = readAttributes(directory, name, directory.stat(name));
  const auto path = directory.procPath(name);
  const auto require = [&](int result) {
    if (result != 0 && (geteuid() == 0 || errno != EPERM) && errno != EOPNOTSUPP)
      failAt("set the attributes of", directory.pathOf(name));
  };
  const std::string layoutXattr(striping::kLayoutXattr);
  if (wanted.layout.empty() && !present.layout.empty())
    require(lremovexattr(path.c_str(), layoutXattr.c_str()));
  // A default can name a pool or an OST that is gone.
  if (!wanted.layout.empty() && wanted.layout != present.layout &&
      lsetxattr(path.c_str(), layoutXattr.c_str(), wanted.layout.data(), wanted.layout.size(), 0) !=
          0 &&
      errno != EINVAL && errno != ERANGE)
    require(-1);
  if (present.status.st_uid != status.st_uid || present.status.st_gid != status.st_gid)
    require(lchown(path.c_str(), geteuid() == 0 ? status.st_uid : -1, status.st_gid));
  for (const auto& [xattr, value] : present.xattrs)
    if (!wanted.xattrs.contains(xattr)) require(lremovexattr(path.c_str(), xattr.c_str()));
  for (const auto& [xattr, value] : wanted.xattrs)
    require(lsetxattr(path.c_str(), xattr.c_str(), value.data(), value.size(), 0));
  const std::array times = {status.st_atim, status.st_mtim};
  require(utimensat(directory.fd(), name.c_str(), times.data(), AT_SYMLINK_NOFOLLOW));
  if (!S_ISLNK(status.st_mode)) require(chmod(path.c_str(), status.st_mode & ALLPERMS));
}

}  // namespace trainfs::tfs
