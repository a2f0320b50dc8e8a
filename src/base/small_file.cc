#include "base/small_file.h"

#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <cstdio>
#include <cstring>
#include <fstream>

#include "trainfs/base/descriptor.h"

namespace trainfs {

std::string readSmallFile(const std::string& path, size_t bytesMax, std::string& content) {
  const Descriptor file(open(path.c_str(), O_RDONLY | O_CLOEXEC));
  if (!file) return path + ": " + std::strerror(errno);
  content.resize(bytesMax + 1);
  size_t filled = 0;
  ssize_t got;
  do {
    got = read(*file, content.data() + filled, content.size() - filled);
    if (got > 0) filled += got;
  } while ((got > 0 && filled < content.size()) || (got < 0 && errno == EINTR));
  if (got < 0) return path + ": " + std::strerror(errno);
  if (filled > bytesMax) return path + ": larger than " + std::to_string(bytesMax) + " bytes";
  content.resize(filled);
  return "";
}

std::string firstLineOf(const std::string& path) {
  std::ifstream file(path);
  std::string line;
  std::getline(file, line);
  return line;
}

bool writeAll(int fd, std::string_view bytes) {
  while (!bytes.empty()) {
    const ssize_t written = write(fd, bytes.data(), bytes.size());
    if (written < 0 && errno != EINTR) return false;
    if (written > 0) bytes.remove_prefix(written);
  }
  return true;
}

bool renameDurably(const std::string& from, const std::string& to, int at) {
  const size_t slash = to.rfind('/');
  const std::string parent = slash == std::string::npos ? "." : to.substr(0, slash + 1);
  const Descriptor directory(openat(at, parent.c_str(), O_RDONLY | O_DIRECTORY | O_CLOEXEC));
  return directory && renameat(at, from.c_str(), at, to.c_str()) == 0 && fsync(*directory) == 0;
}

bool replaceFile(const std::string& path, std::string_view bytes, mode_t mode, int at) {
  const std::string draft = path + ".new";
  const Descriptor file(
      openat(at, draft.c_str(), O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW | O_CLOEXEC, mode));
  return file && writeAll(*file, bytes) && fsync(*file) == 0 && renameDurably(draft, path, at);
}

}  // namespace trainfs
