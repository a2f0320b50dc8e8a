// The C functions for directory entries and listings.
#include <sys/stat.h>

#include <climits>

#include "library/api/handles.h"
#include "library/ops/listing.h"
#include "library/ops/names.h"

using namespace trainfs;
using namespace trainfs::library;

struct trainfs_dir {  // NOLINT(readability-identifier-naming): a C interface
  struct Open {
    Open(Client& client, InodeId directory, bool withStat) : listing(client, directory, withStat) {}
    std::mutex mutex;
    Listing listing;
  };

  const Actor actor;
  const InodeId inode;
  const bool withStat;
  uint64_t cookie = 0;  // under the mutex; a child process continues there
  PerProcess<Open> ofProcess = {};
};

namespace {

template <typename Make>
int changeNames(trainfs_volume* volume, const char* path, const char* other, const Make& make) {
  if (volume == nullptr || path == nullptr || other == nullptr) return -EFAULT;
  return guarded([&] { return returnCode(runMetadataCall<Done>(volume->actor(), make)); });
}

int makeNodeAt(trainfs_volume* volume, const char* path, uint32_t mode, uint64_t device,
               const char* target) {
  return changeNames(volume, path, target, [&](Call& call) {
    return makeNode(call, path, {.mode = mode, .device = device, .target = target});
  });
}

Task<Result<std::string>> readLink(Call& call, const Found& found) {
  if (!S_ISLNK(found.attributes.mode)) return ready<std::string>(Errno(EINVAL));
  return linkTarget(call, found.id());
}

}  // namespace

int trainfs_mkdir(trainfs_volume* volume, const char* path, uint32_t mode) {
  return makeNodeAt(volume, path, S_IFDIR | (mode & (ACCESSPERMS | S_ISVTX)), 0, "");
}

int trainfs_mknod(trainfs_volume* volume, const char* path, uint32_t mode, uint64_t device) {
  if ((mode & S_IFMT) == 0) mode |= S_IFREG;
  const bool isDevice = S_ISCHR(mode) || S_ISBLK(mode);
  if (!isDevice && !S_ISREG(mode) && !S_ISFIFO(mode) && !S_ISSOCK(mode))
    return S_ISDIR(mode) ? -EPERM : -EINVAL;
  return makeNodeAt(volume, path, mode & (S_IFMT | ALLPERMS), isDevice ? device : 0, "");
}

int trainfs_symlink(trainfs_volume* volume, const char* target, const char* path) {
  if (target != nullptr && *target == '\0') return -ENOENT;
  if (target != nullptr && std::strlen(target) > kSymlinkBytesMax) return -ENAMETOOLONG;
  return makeNodeAt(volume, path, S_IFLNK | ACCESSPERMS, 0, target);
}

int trainfs_link(trainfs_volume* volume, const char* existing, const char* path) {
  return changeNames(volume, path, existing,
                     [&](Call& call) { return makeLink(call, existing, path); });
}

int trainfs_unlink(trainfs_volume* volume, const char* path) {
  return changeNames(volume, path, "", [&](Call& call) { return removeFile(call, path); });
}

int trainfs_rmdir(trainfs_volume* volume, const char* path) {
  return changeNames(volume, path, "", [&](Call& call) { return removeDirectory(call, path); });
}

int trainfs_rename(trainfs_volume* volume, const char* from, const char* to, int flags) {
  return changeNames(volume, from, to,
                     [&](Call& call) { return renameEntry(call, from, to, flags); });
}

int trainfs_readlink(trainfs_volume* volume, const char* path, char* buffer, size_t size) {
  return readSubject({volume, nullptr, path, TRAINFS_NOFOLLOW}, buffer, size, readLink);
}

int trainfs_opendir(trainfs_volume* volume, const char* path, int flags, trainfs_dir** directory) {
  if (volume == nullptr || path == nullptr || directory == nullptr) return -EFAULT;
  if ((flags & ~TRAINFS_WITH_STAT) != 0) return -EINVAL;
  return guarded([&] {
    const auto inode = runMetadataCall<InodeId>(
        volume->actor(), [&](Call& call) { return findListable(call, path, flags != 0); });
    if (inode) *directory = new trainfs_dir{volume->actor(), *inode, flags != 0};
    return returnCode(inode);
  });
}

int trainfs_readdir(trainfs_dir* directory, struct trainfs_dirent* entries, size_t count) {
  if (directory == nullptr || entries == nullptr) return -EFAULT;
  if (count == 0) return -EINVAL;
  return guarded([&] {
    const auto session = directory->actor.connection->session();
    if (!session) return returnCode(session);
    const auto open = *directory->ofProcess.get([&] {
      return std::make_shared<trainfs_dir::Open>((*session)->client(), directory->inode,
                                                 directory->withStat);
    });
    const std::lock_guard lock(open->mutex);
    return returnCode(runMetadataCall<size_t>(directory->actor, [&](Call& call) {
      return open->listing.read(call, directory->cookie,
                                {entries, std::min<size_t>(count, INT_MAX)});
    }));
  });
}

int trainfs_closedir(trainfs_dir* directory) {
  return guarded([&] {
    delete directory;
    return 0;
  });
}
