#include "tfs/bench/run_directory.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <sys/xattr.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <ctime>
#include <filesystem>
#include <utility>
#include <vector>

#include "admin/cluster/parallel.h"
#include "tfs/cli/input_text.h"

namespace trainfs::tfs::bench {
namespace {

// A rank has a read lock on both bytes of its file; clients could not cache a file that it had open
// for writing. A process that removes a dead run takes a write lock on only the second, so that no
// rank takes it for rank 0.
constexpr off_t kAliveByte = 0, kRemovalByte = 1;
constexpr const char* kLeaderName = "rank-0";
// Marks the file of a rank whose lock all nodes can see.
constexpr const char* kLockedXattr = "user.tfs-bench.locked";
// Without locks, only its age shows that a run is dead. This is far more than any run takes.
constexpr time_t kRunAgeSecondsMax = 6 * 3600;

Descriptor openDirectory(const Descriptor& parent, const std::string& name) {
  return Descriptor(openat(*parent, name.c_str(), O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC));
}

Descriptor openRankFile(const Descriptor& run, const std::string& name, int flags = O_RDONLY) {
  return Descriptor(openat(*run, name.c_str(), O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC | flags, 0600));
}

bool lockFrom(const Descriptor& file, off_t first, short type) {
  struct flock lock{.l_type = type, .l_whence = SEEK_SET, .l_start = first};
  return fcntl(*file, F_SETLK, &lock) == 0;
}

bool hasVisibleLock(const Descriptor& file) {
  return fgetxattr(*file, kLockedXattr, nullptr, 0) >= 0;
}

bool mayBeLocked(const Descriptor& file) {
  struct flock lock{.l_type = F_WRLCK, .l_whence = SEEK_SET, .l_start = kAliveByte, .l_len = 1};
  return fcntl(*file, F_GETLK, &lock) != 0 || lock.l_type != F_UNLCK;
}

struct stat attributesOf(const Descriptor& file) {
  struct stat attributes{};
  fstat(*file, &attributes);
  return attributes;
}

// The names that consist of `prefix` and a number, or all that start with it.
std::vector<std::string> namesIn(const Descriptor& directory, const std::string& prefix,
                                 bool isNumbered = true) {
  std::vector<std::string> names;
  std::error_code error;
  for (std::filesystem::directory_iterator at(pathOf(directory), error), end; at != end;
       at.increment(error)) {
    std::string name = at->path().filename().string();
    if (name.starts_with(prefix) &&
        (!isNumbered || parseDigits<uint64_t>(std::string_view(name).substr(prefix.size()))))
      names.push_back(std::move(name));
  }
  return names;
}

bool removeEmpty(const Descriptor& parent, const std::string& name) {
  return unlinkat(*parent, name.c_str(), AT_REMOVEDIR) == 0 || errno == ENOENT;
}

// Returns an errno. It leaves all names that a run does not make, and follows no link.
int removeData(const Descriptor& run, const std::string& name, Instant deadline) {
  constexpr int kAttempts = 3;  // its rank may still be creating a file
  for (int attempt = 0; attempt < kAttempts; ++attempt) {
    const Descriptor data = openDirectory(run, name);
    if (!data) return errno == ENOENT ? 0 : errno;
    for (const auto& file : namesIn(data, "file-")) {
      if (Clock::now() > deadline) return ETIMEDOUT;
      unlinkat(*data, file.c_str(), 0);
    }
    if (removeEmpty(run, name)) return 0;
  }
  return ENOTEMPTY;
}

// The caller has the lock of rank 0. Its file goes last, so that a later run can continue.
bool removeRun(const Descriptor& base, const std::string& name, const Descriptor& run,
               Instant deadline) {
  const auto errors = mapInParallel(namesIn(run, "data-"), [&](const std::string& data) {
    return removeData(run, data, deadline);
  });
  if (std::ranges::any_of(errors, [](int error) { return error != 0; })) return false;
  for (const auto& file : namesIn(run, "rank-")) {
    if (Clock::now() > deadline) return false;
    if (file != kLeaderName) unlinkat(*run, file.c_str(), 0);
  }
  unlinkat(*run, kLeaderName, 0);
  return removeEmpty(base, name);
}

}  // namespace

std::string pathOf(const Descriptor& file) {
  return "/proc/self/fd/" + std::to_string(*file);
}

std::string dataFileName(uint64_t number) {
  return "file-" + std::to_string(number);
}

RunDirectory::RunDirectory(const std::string& path, Launch launch, bool hasLocks)
    : launch_(std::move(launch)),
      hasLocks_(hasLocks),
      baseName_(".tfs-bench-" + std::to_string(geteuid())),
      basePath_((std::filesystem::path(path) / baseName_).string()) {
  const int opened = open(path.c_str(), O_PATH | O_DIRECTORY | O_CLOEXEC);
  if (const int code = errno; opened < 0) throw systemFailure("open '" + path + "'", code);
  top_ = Descriptor(opened);
}

// Another run of this user can remove any of these directories while it is empty.
bool RunDirectory::create() {
  const auto refuse = [this](int code) {
    const Failure failure = systemFailure("create files in '" + basePath_ + "'", code);
    return code != EACCES && code != EROFS
               ? failure
               : Failure(code, failure.message + "; name a directory that you may write");
  };
  if (mkdirat(*top_, baseName_.c_str(), 0700) != 0 && errno != EEXIST) throw refuse(errno);
  base_ = openDirectory(top_, baseName_);
  if (!base_ && errno == ENOENT) return false;
  if (!base_) throw refuse(errno);
  const char* name = launch_.runName.c_str();
  if (mkdirat(*base_, name, 0700) != 0) {
    if (errno != EEXIST && errno != ENOENT && errno != ESTALE) throw refuse(errno);
    removeIfDead(name, after(10));
    return false;
  }
  run_ = openDirectory(base_, name);
  return run_ && createOwnFiles();
}

bool RunDirectory::createOwnFiles() {
  const std::string rank = std::to_string(launch_.rank);
  Descriptor file = openRankFile(run_, "rank-" + rank, O_RDONLY | O_CREAT | O_EXCL);
  const int code = errno;
  if (!file && (code == EEXIST || code == ENOENT || code == ESTALE)) return false;
  if (!file) throw systemFailure("create a file in '" + basePath_ + "'", code);
  own_ = std::move(file);
  // The owner of the new file is not the caller if the key maps users.
  if (attributesOf(own_).st_uid != attributesOf(base_).st_uid)
    throw Failure(EACCES, "'" + basePath_ + "' belongs to another user; name another directory");
  if (hasLocks_ &&
      (!lockFrom(own_, kAliveByte, F_RDLCK) || fsetxattr(*own_, kLockedXattr, "", 0, 0) != 0))
    throw systemFailure("lock a file", errno);
  if (mkdirat(*run_, ("data-" + rank).c_str(), 0700) != 0)
    throw systemFailure("create a directory", errno);
  Descriptor data = openDirectory(run_, "data-" + rank);
  if (!data) throw systemFailure("open a directory", errno);
  data_ = std::make_shared<const Descriptor>(std::move(data));
  return true;
}

bool RunDirectory::findLeader() {
  base_ = openDirectory(top_, baseName_);
  run_ = base_ ? openDirectory(base_, launch_.runName) : Descriptor();
  leader_ = run_ ? openRankFile(run_, kLeaderName) : Descriptor();
  return leader_ && isAlive(0);
}

bool RunDirectory::join() {
  return createOwnFiles();
}

std::string RunDirectory::pathOfRank(uint32_t rank) const {
  return pathOf(run_) + "/rank-" + std::to_string(rank);
}

bool RunDirectory::isAlive(uint32_t rank) const {
  if (!hasLocks_ || rank == launch_.rank) return true;
  if (rank == 0) return !hasVisibleLock(leader_) || mayBeLocked(leader_);
  const Descriptor file = openRankFile(run_, "rank-" + std::to_string(rank));
  return !file || !hasVisibleLock(file) || mayBeLocked(file);
}

bool RunDirectory::isInUse() const {
  return attributesOf(leader_).st_nlink != 0 && isAlive(0);
}

void RunDirectory::removeIfDead(const std::string& name, Instant deadline) const {
  const Descriptor run = openDirectory(base_, name);
  if (!run) return;
  const Descriptor leader = openRankFile(run, kLeaderName, O_RDWR);
  if (!leader) {
    removeEmpty(base_, name);
    return;
  }
  const bool isDead = hasLocks_ && hasVisibleLock(leader)
                          ? lockFrom(leader, kRemovalByte, F_WRLCK)
                          : std::time(nullptr) - attributesOf(leader).st_ctime > kRunAgeSecondsMax;
  // Without a link, the name may belong to a new run.
  if (isDead && attributesOf(leader).st_nlink != 0) removeRun(base_, name, run, deadline);
}

// Closing any descriptor of its own file would end this rank's lock.
void RunDirectory::removeLeftovers(Instant deadline) const {
  for (const auto& name : namesIn(base_, "run-", false))
    if (name != launch_.runName && Clock::now() < deadline) removeIfDead(name, deadline);
}

std::string RunDirectory::cleanUp() {
  bool isGone = true;
  if (launch_.rank == 0 && own_) {
    // A late rank may just have added its file.
    isGone = removeRun(base_, launch_.runName, run_, Instant::max()) ||
             removeRun(base_, launch_.runName, run_, Instant::max());
  } else if (launch_.rank == 0 && run_) {
    removeEmpty(base_, launch_.runName);
  } else if (own_) {
    removeData(run_, "data-" + std::to_string(launch_.rank), Instant::max());
    removeIfDead(launch_.runName, Instant::max());
  }
  if (base_) removeEmpty(top_, baseName_);
  return isGone ? "" : basePath_ + "/" + launch_.runName;
}

}  // namespace trainfs::tfs::bench
