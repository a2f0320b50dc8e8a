#include "fuse_client/mount/mount_table.h"

#include <mntent.h>

#include <cstdlib>
#include <fstream>
#include <functional>
#include <sstream>

namespace trainfs::client {

namespace {

std::string plain(const std::string& text) {  // mountinfo writes white space as \ooo
  std::string result;
  for (size_t i = 0; i < text.size(); ++i) {
    bool escape = text[i] == '\\' && i + 3 < text.size() &&
                  text.find_first_not_of("01234567", i + 1) >= i + 4;
    result += escape ? static_cast<char>(std::stoi(text.substr(i + 1, 3), nullptr, 8)) : text[i];
    if (escape) i += 3;
  }
  return result;
}

std::optional<MountLine> lastThat(const std::function<bool(const MountLine&)>& fits) {
  std::ifstream mounts("/proc/self/mountinfo");
  std::optional<MountLine> found;
  MountLine each;
  for (std::string line; std::getline(mounts, line);)
    if (parseMountLine(line, each) && fits(each)) found = each;
  return found;
}

}  // namespace

// ID PARENT MAJOR:MINOR ROOT POINT OPTIONS [OPTIONAL...] - TYPE SOURCE OPTIONS; see proc(5).
bool parseMountLine(const std::string& line, MountLine& result) {
  std::istringstream words(line);
  std::string word;
  words >> result.id;
  for (int i = 0; i < 3; ++i) words >> word;
  words >> result.mountPoint >> result.options;
  while (words >> word && word != "-") {
  }
  words >> result.type >> result.source >> result.superOptions;
  result.mountPoint = plain(result.mountPoint);
  result.source = plain(result.source);
  return !words.fail();
}

std::optional<MountLine> mountAt(const std::string& mountPoint) {
  return lastThat([&](const MountLine& mount) { return mount.mountPoint == mountPoint; });
}

std::string optionsInFstab(const std::string& mountPoint) {
  const char* path = std::getenv("LIBMOUNT_FSTAB");
  FILE* file = setmntent(path != nullptr ? path : _PATH_MNTTAB, "re");
  if (file == nullptr) return {};
  std::string options;
  while (const mntent* line = getmntent(file))
    if (line->mnt_dir == mountPoint) options = line->mnt_opts;
  endmntent(file);
  return options;
}

std::optional<MountLine> mountOf(int fd) {
  std::ifstream facts("/proc/self/fdinfo/" + std::to_string(fd));
  for (std::string name, value; facts >> name >> value;)
    if (name == "mnt_id:")
      return lastThat([&](const MountLine& mount) { return mount.id == value; });
  return std::nullopt;
}

}  // namespace trainfs::client
