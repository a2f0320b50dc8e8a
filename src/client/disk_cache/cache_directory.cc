#include "client/disk_cache/cache_directory.h"

#include <fcntl.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include <algorithm>
#include <bit>
#include <cstring>
#include <thread>

#include "base/small_file.h"
#include "trainfs/base/logging.h"

namespace trainfs::client::disk {

namespace {

using SteadyTime = std::chrono::steady_clock;

constexpr const char* kRootName = "trainfs-cache";
constexpr const char* kEntriesName = "entries";
constexpr const char* kDiscardedName = "discarded";
constexpr const char* kStateName = "state";
constexpr int kOpenDirectory = O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC;

constexpr uint64_t kShardBytes = 128 * kMiB;
constexpr uint64_t kShardsMin = 16;
constexpr uint64_t kGrowthMax = 64;  // beyond that, the shards of a grown cache are too large
constexpr uint64_t kFreeBytesWanted = 2 * kGiB;

OpenFailure failureOf(const std::string& what, int error) {
  const bool wrongPath = error == ENOENT || error == ENOTDIR || error == ELOOP || error == EACCES ||
                         error == EPERM || error == ENAMETOOLONG;
  return {what + ": " + std::strerror(error), !wrongPath};
}

int lockWithin(int descriptor, std::chrono::milliseconds timeout) {
  const auto deadline = SteadyTime::now() + timeout;
  while (flock(descriptor, LOCK_EX | LOCK_NB) != 0) {
    if (errno != EWOULDBLOCK) return errno;
    if (SteadyTime::now() >= deadline) return EWOULDBLOCK;
    std::this_thread::sleep_for(std::chrono::milliseconds(20));
  }
  return 0;
}

// Returns false if the deadline has stopped it. It skips what it cannot remove.
bool removeTree(int parent, const char* name, SteadyTime::time_point deadline, int depthLeft) {
  if (unlinkat(parent, name, 0) == 0 || errno != EISDIR || depthLeft == 0) return true;
  Listing listing(parent, name);
  while (const char* child = listing.next())
    if (!removeTree(listing.descriptor(), child, deadline, depthLeft - 1) ||
        SteadyTime::now() >= deadline)
      return false;
  unlinkat(parent, name, AT_REMOVEDIR);
  return true;
}

}  // namespace

Listing::Listing(int parent, const char* name) {
  const int opened = openat(parent, name, kOpenDirectory);
  if (opened < 0) return;
  stream_.reset(fdopendir(opened));
  if (!stream_) close(opened);
}

const char* Listing::next() {
  if (!stream_) return nullptr;
  while (const dirent* entry = readdir(stream_.get())) {
    const std::string_view name = entry->d_name;
    if (name != "." && name != "..") return entry->d_name;
  }
  return nullptr;
}

// The cache has a private subdirectory, so it never removes or exposes other files.
std::variant<CacheDirectory, OpenFailure> CacheDirectory::open(const CacheOptions& options) {
  const std::string path = options.directory + "/" + kRootName;
  for (const auto* each : {&options.directory, &path}) {
    if (mkdir(each->c_str(), 0700) == 0 || errno == EEXIST) continue;
    const int error = errno;
    return failureOf("cannot create " + *each, error);
  }
  CacheDirectory directory;
  directory.root_ = Descriptor(::open(path.c_str(), kOpenDirectory));
  struct stat status{};
  if (!directory.root_ || fstat(*directory.root_, &status) != 0) {
    const int error = errno;
    return failureOf("cannot open " + path, error);
  }
  if (status.st_uid != geteuid() || (status.st_mode & (S_IWGRP | S_IWOTH)) != 0)
    return OpenFailure{"other users can modify " + path +
                       "; remove it or choose another directory"};
  if ((status.st_mode & (S_IRWXG | S_IRWXO)) != 0 && fchmod(*directory.root_, 0700) != 0) {
    const int error = errno;
    return failureOf("cannot make " + path + " private", error);
  }
  if (const int error = lockWithin(*directory.root_, options.lockTimeout); error == EWOULDBLOCK)
    return OpenFailure{
        .reason = options.mayBeLocked
                      ? "another process uses the directory"
                      : "another mount uses " + options.directory +
                            "; give each mount its own directory, or use a bind mount",
        .isLocked = true};
  else if (error != 0)
    return failureOf("cannot lock " + path, error);
  if (const auto prepared = directory.prepare(options); !prepared)
    return failureOf("cannot set up " + path, prepared.error().code());
  return directory;
}

Status CacheDirectory::prepare(const CacheOptions& options) {
  struct statvfs space{};
  if (fstatvfs(*root_, &space) != 0) return Errno(errno);
  const uint64_t diskBytes = uint64_t{space.f_blocks} * space.f_frsize;
  capacityBytes_ = options.capacityBytes == 0 ? diskBytes / 5 * 4 : options.capacityBytes;
  if (diskBytes != 0) capacityBytes_ = std::min(capacityBytes_, diskBytes);
  const uint64_t shards =
      std::bit_ceil(std::clamp<uint64_t>(capacityBytes_ / kShardBytes, kShardsMin, kShardsMax));

  auto saved = readState();
  const char* unusable = nullptr;
  if (!saved)
    unusable = "its state file is missing, corrupt or of another version";
  else if (saved->fileSystem != options.fileSystem)
    unusable = "it belongs to another file system";
  else if (shards > saved->shards.size() * kGrowthMax)
    unusable = "it was made for a much smaller cache_size";
  else
    state_ = std::move(*saved);
  if (unusable != nullptr) {
    if (auto discarded = discardEntries(options.directory, unusable); !discarded) return discarded;
    state_ = {.fileSystem = options.fileSystem, .exact = true};
  }
  if (mkdirat(*root_, kEntriesName, 0700) == 0)
    state_.shards.assign(shards, {}), state_.nextShard = 0;
  else if (errno != EEXIST)
    return Errno(errno);
  if (state_.shards.empty()) return Errno(EBUSY);
  entries_ = Descriptor(openat(*root_, kEntriesName, kOpenDirectory));
  if (!entries_) return Errno(errno);
  return Done{};
}

std::optional<SavedState> CacheDirectory::readState() const {
  const Descriptor file(openat(*root_, kStateName, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
  if (!file) return std::nullopt;
  std::string bytes(kStateBytesMax, '\0');
  const ssize_t got = read(*file, bytes.data(), bytes.size());
  if (got < 0) return std::nullopt;
  return decodeState(std::string_view(bytes).substr(0, got));
}

// A rename takes no time, however much there is.
Status CacheDirectory::discardEntries(const std::string& directory, const char* reason) {
  if (faccessat(*root_, kEntriesName, F_OK, AT_SYMLINK_NOFOLLOW) != 0) return Done{};
  spdlog::warn("emptying the disk cache in {}: {}", directory, reason);
  if (mkdirat(*root_, kDiscardedName, 0700) != 0 && errno != EEXIST) return Errno(errno);
  const auto target = fmt::format("{}/{:x}", kDiscardedName,
                                  std::chrono::system_clock::now().time_since_epoch().count());
  if (renameat(*root_, kEntriesName, *root_, target.c_str()) != 0) return Errno(errno);
  return Done{};
}

Status CacheDirectory::save(const SavedState& state) {
  if (!replaceFile(kStateName, encodeState(state), 0600, *root_)) return Errno(errno);
  return Done{};
}

Result<uint64_t> CacheDirectory::limitBytes(uint64_t usedBytes) const {
  struct stat status{};
  struct statvfs space{};
  if (fstat(*entries_, &status) != 0 || fstatvfs(*entries_, &space) != 0) return Errno(errno);
  if (status.st_nlink == 0) return Errno(ESTALE);
  if (space.f_blocks == 0) return capacityBytes_;  // a file system that reports no size
  const uint64_t reserve =
      std::min(kFreeBytesWanted, uint64_t{space.f_blocks} * space.f_frsize / 20);
  const uint64_t reachable = usedBytes + (uint64_t{space.f_bavail} * space.f_frsize);
  uint64_t limit = std::min(capacityBytes_, reachable - std::min(reachable, reserve));
  if (space.f_favail < space.f_files / 100) limit = std::min(limit, usedBytes);
  return limit;
}

bool CacheDirectory::removeDiscarded(SteadyTime::time_point deadline) {
  constexpr int kDepthMax = 8;
  hasDiscarded_ = hasDiscarded_ && !removeTree(*root_, kDiscardedName, deadline, kDepthMax);
  return hasDiscarded_;
}

}  // namespace trainfs::client::disk
