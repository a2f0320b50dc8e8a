#include "pack/scan.h"

#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>

#include "tree/tree_walk.h"

namespace trainfs::tfs::pack {
namespace {

constexpr unsigned kScanThreadsMax = 64;  // each keeps several directories open

int64_t nanosecondsOf(timespec time) {
  constexpr int64_t kSecondsMax = (INT64_MAX / 1'000'000'000) - 1;
  return (std::clamp<int64_t>(time.tv_sec, -kSecondsMax, kSecondsMax) * 1'000'000'000) +
         time.tv_nsec;
}

// Collects the entries of the source. Thread-safe.
class SourceScan {
 public:
  explicit SourceScan(const std::string& excluded) { stat(excluded.c_str(), &excluded_); }

  // True: it is a directory to go into.
  bool add(const Visit& found, std::string name) {
    struct stat status{};
    if (fstatat(found.directory, found.relative(), &status, AT_SYMLINK_NOFOLLOW) != 0)
      failOn(found.path);
    if (S_ISDIR(status.st_mode))
      return status.st_dev != excluded_.st_dev || status.st_ino != excluded_.st_ino;
    const bool isBroken =
        S_ISLNK(status.st_mode) && fstatat(found.directory, found.relative(), &status, 0) != 0;
    const MutexLock lock(mutex_);
    if (isBroken)
      tree_.skipped.push_back({std::move(name), "its link cannot be followed"});
    else if (S_ISREG(status.st_mode))
      tree_.files.push_back({std::move(name), static_cast<uint64_t>(status.st_size),
                             nanosecondsOf(status.st_mtim), status.st_mode & ACCESSPERMS});
    else
      tree_.skipped.push_back({std::move(name), S_ISDIR(status.st_mode)
                                                    ? "it is a link to a directory"
                                                    : "it is a special file"});
    return false;
  }

  std::string progress() {
    const MutexLock lock(mutex_);
    return "listing directories: " + std::to_string(tree_.files.size()) + " files";
  }

  SourceTree take() {
    const MutexLock lock(mutex_);
    return std::move(tree_);
  }

 private:
  struct stat excluded_{};
  Mutex mutex_;
  SourceTree tree_ GUARDED_BY(mutex_);
};

}  // namespace

SourceTree scanSource(const std::string& source, const std::string& excluded, Workers& workers) {
  SourceScan scan(excluded);
  const auto visit = [&](const Visit& found) {
    bool enters = found.depth == 0;
    if (!enters)
      workers.attempt([&] { enters = scan.add(found, found.path.substr(source.size() + 1)); });
    return enters;
  };
  const auto complain = [&](const std::string& path, int error) {
    workers.fail(error, path + (path.ends_with('/') ? ": " : "/: ") + std::strerror(error));
  };
  TreeWalk walk(visit, complain, {.threads = std::min(workers.threads(), kScanThreadsMax)});
  walk.run(source + "/");  // the slash follows a symbolic link
  workers.watch(walk.pool(), [&] { return scan.progress(); });
  SourceTree tree = scan.take();
  std::ranges::sort(tree.files, {}, &SourceFile::name);
  std::ranges::sort(tree.skipped);
  return tree;
}

}  // namespace trainfs::tfs::pack
