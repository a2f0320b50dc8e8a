// While a FullFile lives, pwrite(), writev() and pwritev() to one file fail with ENOSPC, as they
// can on copy-on-write storage. It needs disk_interposer.cc. One at a time; any thread may write.
#pragma once

#include <sys/stat.h>

#include <atomic>
#include <cerrno>
#include <cstdint>
#include <string>
#include <system_error>

namespace trainfs::test {

class FullFile {
 public:
  explicit FullFile(const std::string& path) {
    struct stat status{};
    if (stat(path.c_str(), &status) != 0)
      throw std::system_error(errno, std::generic_category(), path);
    state().refusals = 0;
    state().device = status.st_dev;
    state().inode = status.st_ino;
  }
  ~FullFile() { state().inode = 0; }
  FullFile(const FullFile&) = delete;
  FullFile& operator=(const FullFile&) = delete;

  static uint64_t refusals() { return state().refusals; }
  // For the interposer. Sets errno if it returns true.
  static bool refuses(int fd) {
    struct stat status{};
    if (state().inode == 0 || fstat(fd, &status) != 0 || status.st_ino != state().inode ||
        status.st_dev != state().device)
      return false;
    ++state().refusals;
    errno = ENOSPC;
    return true;
  }

 private:
  struct State {
    std::atomic<uint64_t> device, inode, refusals;
  };
  static State& state() {
    static State only;
    return only;
  }
};

}  // namespace trainfs::test
