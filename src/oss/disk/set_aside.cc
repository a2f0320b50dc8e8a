#include "oss/disk/set_aside.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <charconv>
#include <filesystem>

#include "trainfs/base/descriptor.h"
#include "trainfs/base/logging.h"
#include "trainfs/protocol/object_id.h"

namespace trainfs::oss {
namespace {

// False for a name that an operator has chosen.
bool isOverdue(const std::filesystem::path& file, std::chrono::sys_seconds now) {
  const std::string suffix = file.extension();
  if (suffix.empty() || !parseObjectIdHex(file.stem().string())) return false;
  int64_t since = 0;
  const char* end = suffix.data() + suffix.size();
  return std::from_chars(suffix.data() + 1, end, since) == std::from_chars_result{end, {}} &&
         since <= (now - kSetAsideFor).time_since_epoch().count();
}

}  // namespace

int setAside(const std::string& target, const std::vector<std::string>& files,
             std::chrono::sys_seconds now) {
  if (files.empty()) return 0;
  const std::string directory = target + kSetAsideDirectory;
  if (mkdir(directory.c_str(), 0700) != 0 && errno != EEXIST) return errno;
  for (const auto& file : files) {
    const auto kept = fmt::format("{}{}.{}", directory, file.substr(file.rfind('/')),
                                  now.time_since_epoch().count());
    if (link(file.c_str(), kept.c_str()) != 0 && errno != ENOENT && errno != EEXIST) return errno;
  }
  for (const auto& path : {directory, target}) {
    const Descriptor opened(open(path.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
    if (!opened || fsync(*opened) != 0) return errno;
  }
  return 0;
}

void expireSetAside(const std::string& target, std::chrono::sys_seconds now) {
  const std::string directory = target + kSetAsideDirectory;
  uint64_t deleted = 0;
  std::error_code error;
  for (std::filesystem::directory_iterator at(directory, error), end; !error && at != end;
       at.increment(error))
    if (isOverdue(at->path(), now) && unlink(at->path().c_str()) == 0) ++deleted;
  if (deleted > 0) spdlog::info("deleted {} expired objects from {}", deleted, directory);
}

}  // namespace trainfs::oss
