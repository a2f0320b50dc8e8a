#include "pack/scan.h"

#include <fcntl.h>
#include <spdlog/fmt/fmt.h>
#include <sys/stat.h>

#include <algorithm>
#include <filesystem>
#include <optional>
#include <set>

#include "tree/bucket_tasks.h"
#include "tree/tree_walk.h"

namespace trainfs::tfs::pack {
namespace {

constexpr unsigned kScanThreadsMax = 64;  // each keeps several directories open

// Collects the entries of the source. Thread-safe.
class SourceScan {
 public:
  SourceScan(const std::string& excluded, ScanOptions options) : options_(options) {
    stat(excluded.c_str(), &excluded_);
  }

  // True: it is a directory to go into.
  bool add(const Visit& found, std::string name) {
    struct stat status{};
    if (fstatat(found.directory, found.relative(), &status, AT_SYMLINK_NOFOLLOW) != 0)
      failOn(found.path);
    const bool isLink = S_ISLNK(status.st_mode);
    const bool isBroken = isLink && fstatat(found.directory, found.relative(), &status, 0) != 0;
    const bool isReleased = S_ISREG(status.st_mode) && isReleasedFile(found.reachable());
    const MutexLock lock(mutex_);
    if (isBroken)
      tree_.skipped.push_back({std::move(name), std::string(kBrokenLinkReason)});
    else if (S_ISREG(status.st_mode))
      tree_.files.push_back({.name = std::move(name),
                             .sizeBytes = static_cast<uint64_t>(status.st_size),
                             .mtimeNanoseconds = nanosecondsOf(status.st_mtim),
                             .mode = status.st_mode & ACCESSPERMS,
                             .isReleased = isReleased});
    else if (!S_ISDIR(status.st_mode))
      tree_.skipped.push_back({std::move(name), "it is a special file"});
    else if (!isLink && isExcluded(status))
      return false;
    else if (options_.skipsHiddenDirectories && found.name.starts_with('.'))
      tree_.skipped.push_back({std::move(name), "it is a hidden directory"});
    else if (!isLink)
      return isFirstVisit(status, name);
    else if (options_.followsLinkedDirectories)
      links_.insert(std::move(name));
    else
      tree_.skipped.push_back({std::move(name), std::string(kLinkedDirectoryReason)});
    return false;
  }

  // Returns the next link to walk through. Links come in the order of their names, one at a time,
  // so a directory with several links gets the same name in every run.
  std::optional<std::string> nextLink(const std::string& source) {
    namespace fs = std::filesystem;
    const MutexLock lock(mutex_);
    while (!links_.empty()) {
      std::string name = std::move(links_.extract(links_.begin()).value());
      const fs::path path = fs::path(source) / name;
      struct stat status{};
      if (stat(path.c_str(), &status) != 0) failOn(path);
      if (isExcluded(status)) continue;
      if ((fs::canonical(source) / "").string().starts_with((fs::canonical(path) / "").string()))
        tree_.skipped.push_back({std::move(name), "its link leads back to the source"});
      else if (isFirstVisit(status, name))
        return name;
    }
    return std::nullopt;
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
  bool isExcluded(const struct stat& status) const {
    return status.st_dev == excluded_.st_dev && status.st_ino == excluded_.st_ino;
  }

  bool isFirstVisit(const struct stat& status, const std::string& name) REQUIRES(mutex_) {
    if (!options_.followsLinkedDirectories || visited_.emplace(status.st_dev, status.st_ino).second)
      return true;
    tree_.skipped.push_back({name, std::string(kRepeatedDirectoryReason)});
    return false;
  }

  const ScanOptions options_;
  struct stat excluded_{};
  Mutex mutex_;
  SourceTree tree_ GUARDED_BY(mutex_);
  std::set<std::string> links_ GUARDED_BY(mutex_);
  std::set<std::pair<dev_t, ino_t>> visited_ GUARDED_BY(mutex_);
};

}  // namespace

std::string SourceFile::fingerprintText() const {
  std::string text = fmt::format("{} {} {} {}", sizeBytes, mtimeNanoseconds, mode, name);
  if (!origin.empty() || label >= 0) text += fmt::format("{}{} {}", '\0', label, origin);
  return text;
}

int64_t nanosecondsOf(timespec time) {
  constexpr int64_t kSecondsMax = (INT64_MAX / 1'000'000'000) - 1;
  return (std::clamp<int64_t>(time.tv_sec, -kSecondsMax, kSecondsMax) * 1'000'000'000) +
         time.tv_nsec;
}

SourceTree scanSource(const std::string& source, const std::string& excluded, Workers& workers,
                      ScanOptions options) {
  SourceScan scan(excluded, options);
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
  while (const auto link = scan.nextLink(source)) {
    walk.run(source + "/" + *link + "/");
    workers.watch(walk.pool(), [&] { return scan.progress(); });
  }
  SourceTree tree = scan.take();
  std::ranges::sort(tree.files, {}, &SourceFile::name);
  std::ranges::sort(tree.skipped);
  return tree;
}

}  // namespace trainfs::tfs::pack
