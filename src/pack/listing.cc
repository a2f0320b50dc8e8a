// The files of a source that is given as a directory, or as files, patterns and lists.
#include <sys/stat.h>

#include <algorithm>
#include <filesystem>

#include "pack/pack_job.h"
#include "pack/patterns.h"
#include "tree/bucket_tasks.h"

namespace trainfs::tfs::pack {
namespace {

void addSelectedPath(const PackJob& job, const std::string& path, Workers& workers,
                     SourceTree& tree) {
  const std::string name = std::filesystem::path(path).lexically_relative(job.source);
  struct stat status{};
  if (stat(path.c_str(), &status) != 0) failOn(path);
  if (S_ISREG(status.st_mode)) {
    tree.files.push_back({.name = name,
                          .sizeBytes = static_cast<uint64_t>(status.st_size),
                          .mtimeNanoseconds = nanosecondsOf(status.st_mtim),
                          .mode = status.st_mode & ACCESSPERMS,
                          .isReleased = isReleasedFile(path),
                          .isSelected = true});
  } else if (S_ISDIR(status.st_mode)) {
    SourceTree below = scanSource(path, job.target, workers, job.options.scan());
    for (SourceFile& file : below.files)
      tree.files.emplace_back(std::move(file)).name.insert(0, name + "/");
    for (Notice& notice : below.skipped)
      tree.skipped.emplace_back(std::move(notice)).name.insert(0, name + "/");
  } else {
    tree.skipped.push_back({name, "it is a special file"});
  }
}

}  // namespace

void selectSource(PackJob& job, const std::vector<std::string>& names) {
  std::error_code ignored;  // the listing reports it
  if (names.size() == 1 && !isPathPattern(names[0]) &&
      !std::filesystem::is_regular_file(names[0], ignored)) {
    job.source = names[0];
    return;
  }
  auto paths = expandPaths(names);
  // When the command is repeated, a pattern can match what the first run has written.
  std::erase_if(paths, [&](const std::filesystem::path& path) {
    return std::filesystem::equivalent(path, job.target, ignored) ||
           std::filesystem::equivalent(path.parent_path(), job.target, ignored);
  });
  if (paths.empty())
    throw Failure(ENOTEMPTY, job.target + ": it has the source; pack into a new directory");
  if (paths.size() == 1 && std::filesystem::is_directory(paths[0], ignored)) {
    job.source = paths[0];
    return;
  }
  job.source = commonDirectory(paths);
  job.selected = std::move(paths);
}

SourceTree listSource(const PackJob& job, Workers& workers) {
  if (job.selected.empty()) return scanSource(job.source, job.target, workers, job.options.scan());
  SourceTree tree;
  for (const std::string& path : job.selected) addSelectedPath(job, path, workers, tree);
  // A file can be both selected and in a selected directory.
  std::ranges::sort(tree.files, {}, [](const SourceFile& file) {
    return std::pair(std::string_view(file.name), !file.isSelected);
  });
  const auto repeated = std::ranges::unique(tree.files, {}, &SourceFile::name);
  tree.files.erase(repeated.begin(), repeated.end());
  std::ranges::sort(tree.skipped);
  return tree;
}

}  // namespace trainfs::tfs::pack
