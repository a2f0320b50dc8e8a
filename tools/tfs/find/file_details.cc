#include "tfs/find/file_details.h"

#include <dirent.h>
#include <fcntl.h>
#include <linux/limits.h>
#include <sys/ioctl.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <sstream>
#include <utility>

#include "striping/directory_stripes.h"
#include "tfs/layout/directory_names.h"
#include "trainfs/base/descriptor.h"

namespace trainfs::tfs {

void FileDetails::attachTo(Candidate& candidate) {
  candidate.birthTime = [this] { return birthTime(); };
  candidate.flags = [this] { return flags(); };
  candidate.mdts = [this] { return mdts(); };
  candidate.xattrNames = [this] { return xattrNames(); };
  candidate.xattr = [this](const std::string& name) { return xattr(name); };
  candidate.failsToRead = [this](const auto& offsets) { return failsToRead(offsets); };
  candidate.complain = [this](int code, const std::string& why) { complain_(code, why); };
}

void FileDetails::fail(int code) const {
  complain_(code, code == ENOTTY ? "not on a trainfs file system" : std::strerror(code));
}

std::optional<timespec> FileDetails::birthTime() const {
  struct statx status{};
  if (statx(AT_FDCWD, visit_.reachable().c_str(), AT_SYMLINK_NOFOLLOW, STATX_BTIME, &status) != 0) {
    fail(errno);
    return std::nullopt;
  }
  if ((status.stx_mask & STATX_BTIME) == 0) {
    complain_(EOPNOTSUPP, "the birth time is unknown; it needs Linux 6.6 or later");
    return std::nullopt;
  }
  return timespec{.tv_sec = status.stx_btime.tv_sec, .tv_nsec = status.stx_btime.tv_nsec};
}

// The ioctl needs a descriptor, which only files and directories can give without side effects.
// With O_DIRECT and O_NONBLOCK, the open does not count as heat.
const fsxattr* FileDetails::flags() {
  if (!std::exchange(hasAskedFlags_, true) && (visit_.type == DT_REG || visit_.type == DT_DIR)) {
    const int mode = O_RDONLY | O_NONBLOCK | O_NOFOLLOW | O_CLOEXEC;
    const std::string path = visit_.reachable();
    Descriptor file(open(path.c_str(), mode | (visit_.type == DT_REG ? O_DIRECT : O_DIRECTORY)));
    if (!file && errno == EINVAL) file = Descriptor(open(path.c_str(), mode));
    if (fsxattr flags{}; file && ioctl(*file, FS_IOC_FSGETXATTR, &flags) == 0)
      flags_ = flags;
    else
      fail(errno);
  }
  return flags_ ? &*flags_ : nullptr;
}

std::vector<uint16_t> FileDetails::mdts() {
  if (mdts_) return *mdts_;
  mdts_.emplace();
  const std::string path = visit_.reachable();
  const auto stripes = readStripes(path);
  if (struct stat status{}; stripes && lstat(path.c_str(), &status) == 0)
    mdts_ = striping::mdtsOf(*stripes, InodeId{status.st_ino});
  else
    fail(stripes ? errno : stripes.error().code());
  return *mdts_;
}

std::optional<std::vector<std::string>> FileDetails::xattrNames() const {
  std::string list(XATTR_LIST_MAX, '\0');
  const ssize_t length = llistxattr(visit_.reachable().c_str(), list.data(), list.size());
  if (length < 0) {
    fail(errno);
    return std::nullopt;
  }
  std::istringstream stream(list.substr(0, length));
  std::vector<std::string> names;
  for (std::string name; std::getline(stream, name, '\0');) names.push_back(name);
  return names;
}

std::optional<std::string> FileDetails::xattr(const std::string& name) const {
  std::string value(XATTR_SIZE_MAX, '\0');
  const ssize_t length =
      lgetxattr(visit_.reachable().c_str(), name.c_str(), value.data(), value.size());
  if (length >= 0) return value.substr(0, length);
  if (errno != ENODATA) fail(errno);
  return std::nullopt;
}

// Returns 0 or the first errno. It bypasses the page cache, and does not count as heat.
int FileDetails::readAt(const std::vector<uint64_t>& offsets) const {
  const int mode = O_RDONLY | O_DIRECT | O_NONBLOCK | O_NOFOLLOW | O_CLOEXEC;
  const std::string path = visit_.reachable();
  Descriptor file(open(path.c_str(), mode | O_NOATIME));
  if (!file && errno == EPERM) file = Descriptor(open(path.c_str(), mode));
  if (!file) return errno;
  for (const uint64_t offset : offsets)
    if (char byte = 0; pread(*file, &byte, 1, static_cast<off_t>(offset)) < 0) return errno;
  return 0;
}

// An eviction also gives EIO, but not for a descriptor that is opened afterwards.
std::optional<bool> FileDetails::failsToRead(const std::vector<uint64_t>& offsets) const {
  int error = readAt(offsets);
  if (error == EIO) error = readAt(offsets);
  if (error == 0 || error == EIO) return error == EIO;
  fail(error);
  return std::nullopt;
}

}  // namespace trainfs::tfs
