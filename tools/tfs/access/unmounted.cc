#include "tfs/access/unmounted.h"

#include <sys/stat.h>

#include <algorithm>
#include <cstring>

#include "tfs/access/sources.h"

namespace trainfs::tfs {

bool namesUnmountedFile(const std::string& word) {
  struct stat status{};
  return isSource(word) && lstat(word.substr(0, word.find('/')).c_str(), &status) != 0;
}

UnmountedFile UnmountedFiles::open(const std::string& word, bool followsLink) {
  const size_t end = std::min(word.find('/', word.find(":/") + 2), word.size());
  const Mount fileSystem = mountFrom(word.substr(0, end));
  if (const auto failed = failures_.find(fileSystem.source); failed != failures_.end())
    throw Failure(failed->second);
  auto& volume = volumes_[fileSystem.source];
  try {
    if (!volume) volume = std::make_unique<Volume>(fileSystem);
  } catch (const Failure& error) {
    failures_.emplace(fileSystem.source, error);
    throw;
  }
  const auto file = volume->find(end == word.size() ? "/" : word.substr(end), followsLink);
  if (file.errnoOrZero() == EXDEV)
    throw Failure(EXDEV, "'" + word + "' has an absolute symbolic link, which only a mount can " +
                             "follow; give the real path");
  if (const int error = file.errnoOrZero())
    throw Failure(error, "'" + word + "': " + std::strerror(error));
  return {fileSystem, *volume, *file};
}

}  // namespace trainfs::tfs
