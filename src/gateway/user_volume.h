// The file system as one request's user sees it. Its methods throw RemoteError.
#pragma once

#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "gateway/users.h"
#include "trainfs.h"

namespace trainfs::gateway {

using FileStatus = struct trainfs_stat;
using VolumeHandle = std::unique_ptr<trainfs_volume, decltype(&trainfs_disconnect)>;
using FileHandle = std::unique_ptr<trainfs_file, decltype(&trainfs_close)>;

class UserVolume {
 public:
  UserVolume(trainfs_volume* shared, Account account);

  trainfs_volume* get() const { return volume_.get(); }
  const Account& account() const { return account_; }

  // Passes on the result of a library call, unless it is an error.
  int64_t check(int64_t result, const std::string& path) const;

  // Nothing: it does not exist. `flags` may be TRAINFS_NOFOLLOW.
  std::optional<FileStatus> tryStat(const std::string& path, int flags = 0) const;
  FileStatus stat(const std::string& path) const;
  FileHandle open(const std::string& path, int flags, uint32_t mode = 0) const;
  // `flags` are those of trainfs_opendir(). A directory that has disappeared is empty.
  void forEachEntry(const std::string& path, int flags,
                    const std::function<void(const trainfs_dirent&)>& visit) const;

 private:
  Account account_;
  VolumeHandle volume_{nullptr, trainfs_disconnect};
};

// Reads a directory like UserVolume::forEachEntry(), one entry at a time. `volume` must outlive it.
class DirectoryReader {
 public:
  DirectoryReader(const UserVolume& volume, std::string path, int flags);
  const trainfs_dirent* next();  // valid until the next call; null at the end

 private:
  static constexpr size_t kEntriesAtOnce = 64;

  const UserVolume& volume_;
  const std::string path_;
  std::unique_ptr<trainfs_dir, decltype(&trainfs_closedir)> directory_{nullptr, trainfs_closedir};
  std::vector<trainfs_dirent> entries_;
  size_t count_ = 0, used_ = 0;
};

}  // namespace trainfs::gateway
