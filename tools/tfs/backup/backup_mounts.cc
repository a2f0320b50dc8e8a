#include "tfs/backup/backup_mounts.h"

#include <sys/stat.h>
#include <unistd.h>

#include <filesystem>

#include "snapshot/private_mount.h"
#include "tfs/access/unmounted.h"
#include "tfs/backup/backup_commands.h"

namespace trainfs::tfs {
namespace {

struct SourceMount {
  std::string source, point;
};

bool isEmptyOrMissing(const std::filesystem::path& path) {
  std::error_code error;
  return std::filesystem::is_empty(path, error) || error == std::errc::no_such_file_or_directory;
}

// For /mnt/trainfs/data and HOST:/trainfs/data, it mounts HOST:/trainfs on /mnt/trainfs, unless
// that would hide local files. A restore can then create the source, or a directory beside it.
SourceMount widestMountOf(const backup::Policy& policy) {
  std::string source = policy.mountSource;
  std::filesystem::path point = policy.source;
  while (source.rfind('/') > source.find('/') &&
         source.substr(source.rfind('/') + 1) == point.filename() &&
         isEmptyOrMissing(point.parent_path())) {
    source.resize(source.rfind('/'));
    point = point.parent_path();
  }
  return {source, std::filesystem::weakly_canonical(point)};
}

// True if the restore writes below the mount point.
bool prepareRestoreTarget(const std::string& target, const std::string& point) {
  if (target.empty() || namesUnmountedFile(target)) return false;
  auto path = std::filesystem::weakly_canonical(std::filesystem::absolute(target));
  if (!path.has_filename()) path = path.parent_path();
  if (isBelow(path, point)) return true;
  // A parent of the mount point can become read-only. The restore reports a failure.
  if (isBelow(point, path.parent_path())) mkdir(path.c_str(), S_IRWXU);
  return false;
}

}  // namespace

void mountBackupSource(backup::Policy& policy, const BackupRequest& request) {
  if (policy.mountSource.empty() || mountOf(trainfsMounts(), policy.source) != nullptr) return;
  const auto [source, point] = widestMountOf(policy);
  const bool onlyReads =
      request.verb == "list" || request.verb == "verify" || request.verb == "restore";
  if (prepareRestoreTarget(request.target, point) || !onlyReads)
    return mountPrivatelyAt(mountFrom(source), point);
  try {
    askStatus(mountFrom(policy.mountSource));
  } catch (const Failure& error) {
    policy.mountSource.clear();
    return warning(kBackup.name, error.message + "; using only the repository");
  }
  try {
    if (geteuid() == 0) mountPrivatelyAt(mountFrom(source), point);
  } catch (const Failure& error) {
    warning(kBackup.name, error.message + "; going on without the adoptions, releases and locks");
  }
}

std::string mountRestoreTarget(const std::string& word) {
  const std::string source = word.substr(0, word.find('/', word.find(":/") + 2));
  mountPrivatelyAt(mountFrom(source), "/" + source);
  if (!isBelow(std::filesystem::weakly_canonical("/" + word), "/" + source))
    throw Failure(EXDEV, "'" + word + "' leads out of the file system; give the real path");
  return "/" + word;
}

void checkMountSource(const backup::Policy& policy) {
  if (policy.mountSource.empty()) return;
  try {
    UnmountedFiles files;
    if (files.open(policy.mountSource).file.inode.value != Folder(policy.source).stat().st_ino)
      warning(kBackup.name, "the mount-source " + policy.mountSource + " is not the directory " +
                                policy.source + "; correct the policy");
  } catch (const Failure& error) {
    warning(kBackup.name, "cannot check the mount-source: " + error.message);
  }
}

}  // namespace trainfs::tfs
