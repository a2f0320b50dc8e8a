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
  DirectoryReader reader(*this, path, flags);
  while (const trainfs_dirent* entry = reader.next()) visit(*entry);
}

DirectoryReader::DirectoryReader(const UserVolume& volume, std::string path, int flags)
    : volume_(volume), path_(std::move(path)), entries_(kEntriesAtOnce) {
  trainfs_dir* opened = nullptr;
  const int result = trainfs_opendir(volume.get(), path_.c_str(), flags, &opened);
  if (result == -ENOENT) return;
  volume.check(result, path_);
  directory_.reset(opened);
}

const trainfs_dirent* DirectoryReader::next() {
  if (used_ == count_ && directory_) {
    count_ =
        volume_.check(trainfs_readdir(directory_.get(), entries_.data(), entries_.size()), path_);
    used_ = 0;
    if (count_ == 0) directory_.reset();
  }
  return used_ == count_ ? nullptr : &entries_[used_++];
}

}  // namespace trainfs::gateway
