#include "snapshot/tree_remove.h"

#include <fcntl.h>

#include <memory>
#include <set>
#include <utility>

#include "base/worker_pool.h"
#include "snapshot/mds_walk.h"
#include "trainfs/base/mutex.h"
#include "trainfs/protocol/changes.h"

namespace trainfs::tfs {
namespace {

class TreeRemoval {
 public:
  TreeRemoval(bool removesSeals, std::function<void(const Failure&)> report)
      : removesSeals_(removesSeals), report_(std::move(report)) {}

  void remove(const Folder& parent, const std::string& name) {
    attempt(parent, name, [&] {
      const auto status = parent.find(name);
      if (status && !S_ISDIR(status->st_mode)) return unlinkEntry(parent, name, 0);
      if (!status) return;
      removeFilesBelow(parent, name, *status);
      queue_.wait();
      removeFolders(parent, name);
    });
  }

 private:
  void attempt(const Folder& parent, const std::string& name, const auto& work) {
    if (!report_) return work();
    try {
      work();
    } catch (const Failure& failure) {
      struct stat status{};
      const bool isFolder = fstatat(parent.fd(), name.c_str(), &status, AT_SYMLINK_NOFOLLOW) == 0 &&
                            S_ISDIR(status.st_mode);
      const MutexLock lock(mutex_);
      failed_.insert(isFolder ? parent.pathOf(name) : parent.path() + "/");
      report_(failure);
    }
  }

  bool hasFailedAtOrBelow(const std::string& path) {
    const MutexLock lock(mutex_);
    const auto below = failed_.lower_bound(path + "/");
    return failed_.contains(path) || (below != failed_.end() && below->starts_with(path + "/"));
  }

  void unlinkEntry(const Folder& directory, const std::string& name, int flags) const {
    const auto unlinkIt = [&] {
      return unlinkat(directory.fd(), name.c_str(), flags) == 0 || errno == ENOENT ? 0 : errno;
    };
    int error = unlinkIt();
    if (error == EIO) error = unlinkIt();  // the client has crashed
    if (error == EROFS && removesSeals_) {
      directory.mark(name, kSealed, true);
      error = unlinkIt();
    }
    if (const auto left = error == ENOTEMPTY ? directory.tryOpen(name) : std::nullopt;
        left && left->hasSnapshots())
      throw Failure(
          error, "cannot remove " + left->path() + ": it has snapshots; see `tfs snapshot list`");
    if (error != 0) failAt("remove", directory.pathOf(name), error);
  }

  void removeFilesBelow(const Folder& parent, const std::string& name, const struct stat& status) {
    if (status.st_dev != parent.stat().st_dev) failAt("remove", parent.pathOf(name), EBUSY);
    if (removesSeals_ && geteuid() != 0 && (status.st_mode & S_IRUSR) == 0) {
      parent.mark(name, kSealed, true);
      fchmodat(parent.fd(), name.c_str(), S_IRWXU, 0);
    }
    // A directory that cannot be read can still be removed if it is empty.
    if (faccessat(parent.fd(), name.c_str(), R_OK, AT_EACCESS) != 0 &&
        unlinkat(parent.fd(), name.c_str(), AT_REMOVEDIR) == 0)
      return;
    const auto directory = std::make_shared<const Folder>(parent.open(name));
    if (removesSeals_) openUp(*directory);
    if (removeAtMds(*directory)) return;
    std::vector<std::string> files;
    // Looking an entry up would wait for the removals in its directory, so those come last.
    for (auto& each : directory->list()) {
      progress_.look();
      attempt(*directory, each, [&] {
        if (const auto found = directory->find(each); found && S_ISDIR(found->st_mode))
          removeFilesBelow(*directory, each, *found);
        else
          files.push_back(each);
      });
    }
    for (const auto& each : files)
      queue_.add(directory.get(), [this, directory, each] {
        attempt(*directory, each, [&] { unlinkEntry(*directory, each, 0); });
      });
  }

  static void openUp(const Folder& directory) {
    if (directory.isImmutable()) directory.mark(".", kSealed, true);
    const auto status = directory.stat();
    if (geteuid() != 0 && (status.st_mode & S_IRWXU) != S_IRWXU) fchmod(directory.fd(), S_IRWXU);
  }

  bool removeAtMds(const Folder& directory) {
    const auto onSkipped = [&](const std::string& path) {
      if (hasFailedAtOrBelow(joinPath(directory.path(), path))) return;
      const auto entry = findBelow(directory, path);
      if (entry && removesSeals_) openUp(entry->directory);
      if (entry) remove(entry->directory, entry->name);
    };
    return walkAtMds({.work = TreeWork::kRemove,
                      .options = removesSeals_ ? uint8_t{kRemovesSeals} : uint8_t{0},
                      .target = directory,
                      .onSkipped = onSkipped,
                      .progress = &progress_})
               .end != MdsWalkResult::End::kDeclined;
  }

  void removeFolders(const Folder& parent, const std::string& name) {
    {
      const MutexLock lock(mutex_);
      if (failed_.contains(parent.pathOf(name))) return;
    }
    attempt(parent, name, [&] {
      const auto directory = parent.tryOpen(name);
      if (!directory) return;
      for (const auto& each : directory->list()) removeFolders(*directory, each);
      if (!hasFailedAtOrBelow(directory->path())) unlinkEntry(parent, name, AT_REMOVEDIR);
    });
  }

  const bool removesSeals_;
  const std::function<void(const Failure&)> report_;
  Mutex mutex_;
  // The directories that have been reported, and with a final slash those with such a file. The
  // directories above them get no message of their own.
  std::set<std::string> failed_ GUARDED_BY(mutex_);
  Progress progress_{"entries"};
  WorkerPool queue_ = WorkerPool::forChanges();  // last: its tasks use the rest
};

}  // namespace

void removeTree(const Folder& parent, const std::string& name,
                const std::function<void(const Failure&)>& report) {
  TreeRemoval(false, report).remove(parent, name);
}

void discardTree(const Folder& parent, const std::string& name) {
  TreeRemoval(true, nullptr).remove(parent, name);
}

}  // namespace trainfs::tfs
