#include "gateway/user_volume.h"

#include <cerrno>
#include <cstring>
#include <vector>

#include "gateway/request.h"

namespace trainfs::gateway {

UserVolume::UserVolume(trainfs_volume* shared, Account account) : account_(std::move(account)) {
  trainfs_volume* own = nullptr;
  check(trainfs_as_user(shared, account_.uid, account_.gid, account_.groups.data(),
                        account_.groups.size(), &own),
        "/");
  volume_.reset(own);
}

// Clients look for "does not exist" and "already exists" in the messages.
int64_t UserVolume::check(int64_t result, const std::string& path) const {
  if (result >= 0) return result;
  const std::string text = path + ": " + std::strerror(static_cast<int>(-result));
  switch (-result) {
    case ENOENT:
      throw RemoteError(404, "java.io.FileNotFoundException", "File does not exist: " + path);
    case EISDIR:
    case ENXIO:
      throw RemoteError(404, "java.io.FileNotFoundException", "Path is not a file: " + path);
    case EACCES:
    case EPERM:
      throw accessDenied("Permission denied: user=" + account_.name + ", path=" + path);
    case EROFS:
      throw accessDenied(text);
    case EEXIST:
      throw RemoteError(403, "org.apache.hadoop.fs.FileAlreadyExistsException",
                        path + " already exists");
    case ENOTDIR:
      throw RemoteError(403, "org.apache.hadoop.fs.ParentNotDirectoryException",
                        "A parent of " + path + " is not a directory");
    case ENOTEMPTY:
      throw RemoteError(403, "org.apache.hadoop.fs.PathIsNotEmptyDirectoryException", text);
    case EDQUOT:
      throw RemoteError(403, "org.apache.hadoop.hdfs.protocol.DSQuotaExceededException", text);
    case EINVAL:
    case ENAMETOOLONG:
      throw invalidArgument(text);
    default:
      throw RemoteError(403, "java.io.IOException", text);
  }
}

std::optional<FileStatus> UserVolume::tryStat(const std::string& path, int flags) const {
  FileStatus status{};
  const int result = trainfs_stat(get(), nullptr, path.c_str(), flags, &status);
  if (result == -ENOENT || result == -ENOTDIR) return std::nullopt;
  check(result, path);
  return status;
}

FileStatus UserVolume::stat(const std::string& path) const {
  const auto status = tryStat(path);
  if (!status) check(-ENOENT, path);
  return *status;
}

FileHandle UserVolume::open(const std::string& path, int flags, uint32_t mode) const {
  trainfs_file* file = nullptr;
  check(trainfs_open(get(), path.c_str(), flags, mode, &file), path);
  return {file, trainfs_close};
}

void UserVolume::forEachEntry(const std::string& path, int flags,
                              const std::function<void(const trainfs_dirent&)>& visit) const {
  constexpr size_t kEntriesAtOnce = 64;
  trainfs_dir* opened = nullptr;
  const int result = trainfs_opendir(get(), path.c_str(), flags, &opened);
  if (result == -ENOENT) return;
  check(result, path);
  const std::unique_ptr<trainfs_dir, decltype(&trainfs_closedir)> directory(opened,
                                                                            trainfs_closedir);
  std::vector<trainfs_dirent> entries(kEntriesAtOnce);
  while (const int64_t count = check(trainfs_readdir(opened, entries.data(), entries.size()), path))
    for (int64_t i = 0; i < count; ++i) visit(entries[i]);
}

}  // namespace trainfs::gateway
