#include "tfs/pack/scan.h"

#include <dirent.h>
#include <fcntl.h>
#include <sys/stat.h>

#include <algorithm>
#include <cstring>
#include <iterator>
#include <memory>

#include "tfs/pack/files.h"

namespace trainfs::tfs::pack {
namespace {

// Of one directory.
struct Listed {
  SourceTree tree;
  std::vector<std::string> directories;  // each ends with a slash
};

int64_t nanosecondsOf(timespec time) {
  constexpr int64_t kSecondsMax = (INT64_MAX / 1'000'000'000) - 1;
  return (std::clamp<int64_t>(time.tv_sec, -kSecondsMax, kSecondsMax) * 1'000'000'000) +
         time.tv_nsec;
}

void listDirectory(const std::string& source, const std::string& prefix,
                   const struct stat& excluded, Listed& listed) {
  const std::string path = source + "/" + prefix;
  const std::unique_ptr<DIR, int (*)(DIR*)> directory(opendir(path.c_str()), closedir);
  if (!directory) failOn(path);
  errno = 0;
  for (const dirent* entry = nullptr; (entry = readdir(directory.get())) != nullptr; errno = 0) {
    const std::string own = entry->d_name, name = prefix + own;
    if (own == "." || own == "..") continue;
    struct stat status{};
    if (fstatat(dirfd(directory.get()), own.c_str(), &status, AT_SYMLINK_NOFOLLOW) != 0)
      failOn(path + own);
    if (S_ISDIR(status.st_mode)) {
      if (status.st_dev != excluded.st_dev || status.st_ino != excluded.st_ino)
        listed.directories.push_back(name + "/");
    } else if (S_ISLNK(status.st_mode) &&
               fstatat(dirfd(directory.get()), own.c_str(), &status, 0) != 0) {
      listed.tree.skipped.push_back({name, "its link cannot be followed"});
    } else if (S_ISREG(status.st_mode)) {
      listed.tree.files.push_back({name, static_cast<uint64_t>(status.st_size),
                                   nanosecondsOf(status.st_mtim), status.st_mode & ACCESSPERMS});
    } else {
      listed.tree.skipped.push_back(
          {name, S_ISDIR(status.st_mode) ? "it is a link to a directory" : "it is a special file"});
    }
  }
  if (errno != 0) failOn(path);
}

}  // namespace

SourceTree scanSource(const std::string& source, const std::string& excluded, Workers& workers) {
  struct stat excludedStatus{};
  stat(excluded.c_str(), &excludedStatus);
  SourceTree tree;
  std::mutex mutex;
  for (std::vector<std::string> level{""}; !level.empty();) {
    std::vector<std::string> below;
    workers.run("listing directories", level.size(), 0, [&](size_t number) {
      Listed listed;
      listDirectory(source, level[number], excludedStatus, listed);
      const std::lock_guard lock(mutex);
      std::ranges::move(listed.tree.files, std::back_inserter(tree.files));
      std::ranges::move(listed.tree.skipped, std::back_inserter(tree.skipped));
      std::ranges::move(listed.directories, std::back_inserter(below));
    });
    level = std::move(below);
  }
  std::ranges::sort(tree.files, {}, &SourceFile::name);
  std::ranges::sort(tree.skipped);
  return tree;
}

}  // namespace trainfs::tfs::pack
