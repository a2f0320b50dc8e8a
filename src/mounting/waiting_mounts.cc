#include "mounting/waiting_mounts.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>

#include <array>
#include <cerrno>
#include <ctime>
#include <filesystem>
#include <thread>

#include "trainfs/base/values.h"

namespace trainfs::mounting {
namespace {

constexpr const char* kWaitingDirectory = "/run/trainfs-mounts";
constexpr size_t kReasonBytesMax = 2048, kRecordBytesMax = 16384;

uint64_t secondsSinceBoot() {
  timespec now{};
  clock_gettime(CLOCK_BOOTTIME, &now);
  return now.tv_sec;
}

std::string fileOf(const std::string& mountPoint) {
  struct stat space{};
  stat("/proc/self/ns/mnt", &space);
  return std::string(kWaitingDirectory) + "/" + std::to_string(space.st_ino) + "-" +
         std::to_string(std::hash<std::string>()(mountPoint));
}

// Only a write lock counts, because every user can take a read lock.
bool isHeld(const Descriptor& file) {
  struct flock lock{.l_type = F_RDLCK, .l_whence = SEEK_SET};
  return fcntl(*file, F_OFD_GETLK, &lock) == 0 && lock.l_type == F_WRLCK;
}

std::optional<WaitingMount> readWaitingMount(const std::string& path) {
  const Descriptor file(open(path.c_str(), O_RDONLY | O_CLOEXEC));
  if (!isHeld(file)) return std::nullopt;
  std::string bytes(kRecordBytesMax, '\0');
  const ssize_t length = read(*file, bytes.data(), bytes.size());
  bytes.resize(length < 0 ? 0 : length);
  auto mount = decodeWaitingMount(bytes);
  if (mount) mount->file = path;
  return mount;
}

}  // namespace

uint64_t WaitingMount::waitedSeconds() const {
  return std::max(secondsSinceBoot(), sinceSeconds) - sinceSeconds;
}

std::string encodeWaitingMount(const WaitingMount& mount) {
  std::string bytes;
  for (const auto& field : {std::to_string(mount.pid), std::to_string(mount.sinceSeconds),
                            std::to_string(mount.retrySeconds), mount.mountPoint, mount.source,
                            mount.reason.substr(0, kReasonBytesMax)})
    bytes.append(field).push_back('\0');
  return bytes;
}

// The rest of a longer, earlier record can follow the last field.
std::optional<WaitingMount> decodeWaitingMount(std::string_view bytes) {
  std::array<std::string, 6> fields;
  for (auto& field : fields) {
    const size_t end = bytes.find('\0');
    if (end == std::string_view::npos) return std::nullopt;
    field = bytes.substr(0, end);
    bytes.remove_prefix(end + 1);
  }
  const auto pid = parseUnsigned(fields[0]), since = parseUnsigned(fields[1]);
  const auto retry = parseUnsigned(fields[2]);
  if (!pid || !since || !retry || !fields[3].starts_with('/')) return std::nullopt;
  return WaitingMount{*pid, *since, *retry, fields[3], fields[4], fields[5], {}};
}

std::vector<WaitingMount> listWaitingMounts() {
  std::vector<WaitingMount> mounts;
  std::error_code error;
  for (std::filesystem::directory_iterator entry(kWaitingDirectory, error), end;
       !error && entry != end; entry.increment(error))
    if (auto mount = readWaitingMount(entry->path())) mounts.push_back(std::move(*mount));
  return mounts;
}

std::optional<WaitingMount> findWaitingMount(const std::string& mountPoint) {
  return readWaitingMount(fileOf(mountPoint));
}

Status cancelWaitingMount(const WaitingMount& mount, std::chrono::seconds timeout) {
  const Descriptor file(open(mount.file.c_str(), O_RDONLY | O_CLOEXEC));
  if (unlink(mount.file.c_str()) != 0 && errno != ENOENT) return Errno(errno);
  const auto deadline = std::chrono::steady_clock::now() + timeout;
  while (isHeld(file)) {
    if (std::chrono::steady_clock::now() > deadline) return Errno(ETIMEDOUT);
    std::this_thread::sleep_for(std::chrono::milliseconds(20));
  }
  return Done();
}

Status WaitingClaim::take(const std::string& source, const std::string& mountPoint,
                          uint64_t retrySeconds) {
  if (mkdir(kWaitingDirectory, 0755) == 0) chmod(kWaitingDirectory, 0755);
  const std::string turnPath = std::string(kWaitingDirectory) + "/lock";
  const Descriptor turn(open(turnPath.c_str(), O_WRONLY | O_CREAT | O_CLOEXEC, 0600));
  if (!turn || flock(*turn, LOCK_EX) != 0) return Errno(errno);
  const std::string path = fileOf(mountPoint);
  if (isHeld(Descriptor(open(path.c_str(), O_RDONLY | O_CLOEXEC)))) return Errno(EBUSY);
  unlink(path.c_str());
  Descriptor file(open(path.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600));
  struct flock lock{.l_type = F_WRLCK, .l_whence = SEEK_SET};
  if (!file || fcntl(*file, F_OFD_SETLK, &lock) != 0 || fchmod(*file, 0644) != 0)
    return Errno(errno);
  file_ = std::move(file);
  mount_ = {0, secondsSinceBoot(), retrySeconds, mountPoint, source, {}, path};
  publish("the first attempt is in progress");
  return Done();
}

void WaitingClaim::publish(const std::string& reason) {
  if (!file_) return;
  mount_.pid = getpid();
  mount_.reason = reason;
  const std::string bytes = encodeWaitingMount(mount_);
  (void)!pwrite(*file_, bytes.data(), bytes.size(), 0);  // The mount works without it.
}

bool WaitingClaim::isCancelled() const {
  struct stat status{};
  return file_ && fstat(*file_, &status) == 0 && status.st_nlink == 0;
}

void WaitingClaim::release() {
  if (file_ && !isCancelled()) unlink(mount_.file.c_str());
  file_ = Descriptor();
}

}  // namespace trainfs::mounting
