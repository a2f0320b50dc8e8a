// Reads the entries of one directory. One thread reads; any thread may use the descriptor.
#pragma once

#include <dirent.h>
#include <fcntl.h>
#include <unistd.h>

#include <cerrno>
#include <string_view>

namespace trainfs::tfs {

class DirectoryReader {
 public:
  // It follows a symbolic link only if `name` ends with a slash.
  DirectoryReader(int parent, const char* name)
      : fd_(openat(parent, name, O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC)),
        stream_(fd_ < 0 ? nullptr : fdopendir(fd_)),
        error_(stream_ == nullptr ? errno : 0) {}
  ~DirectoryReader() {
    if (stream_ != nullptr)
      closedir(stream_);
    else if (fd_ >= 0)
      close(fd_);
  }
  DirectoryReader(const DirectoryReader&) = delete;
  DirectoryReader& operator=(const DirectoryReader&) = delete;

  int fd() const { return fd_; }
  int error() const { return error_; }  // the errno of opening or reading, or 0

  // Skips "." and "..". Null at the end, and after an error.
  const dirent* next() {
    while (error_ == 0) {
      errno = 0;
      const dirent* entry = readdir(stream_);
      if (entry == nullptr) {
        error_ = errno;
        break;
      }
      if (const std::string_view name = entry->d_name; name != "." && name != "..") return entry;
    }
    return nullptr;
  }
  // Continues after the entry that had this d_off.
  void seek(off_t cookie) { seekdir(stream_, cookie); }

 private:
  const int fd_;
  DIR* const stream_;
  int error_;
};

}  // namespace trainfs::tfs
