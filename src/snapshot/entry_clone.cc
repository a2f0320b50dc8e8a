#include "snapshot/entry_clone.h"

#include <fcntl.h>

#include <climits>

#include "snapshot/mds_walk.h"
#include "snapshot/tree_remove.h"
#include "trainfs/protocol/ioctls.h"

namespace trainfs::tfs {
namespace {

// Returns an errno, or 0. The target does not exist after an error.
int attemptClone(const Descriptor& source, const Folder& to, const std::string& name, bool seal) {
  const Descriptor target(
      openat(to.fd(), name.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, S_IRUSR | S_IWUSR));
  client::CloneRequest request{.seal = seal ? 1U : 0U};
  if (target && ioctl(*source, client::kOfferClone, &request.offer) == 0 &&
      ioctl(*target, client::kCloneFile, &request) == 0)
    return 0;
  const int error = errno;
  if (target || error == EIO) discardTree(to, name);
  return error;
}

bool cloneFile(const Folder& from, const std::string& name, ino_t inode, const Folder& to,
               const std::string& newName, bool seal) {
  const Descriptor source(
      openat(from.fd(), name.c_str(), O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC));
  if (!source && (errno == ENOENT || errno == ESTALE || errno == ELOOP)) return false;
  if (!source) failAt("read", from.pathOf(name));
  if (struct stat status{}; fstat(*source, &status) != 0 || status.st_ino != inode) return false;
  // A new client process knows no offers, and fails the request that a crash has interrupted.
  for (int retries = 0;; ++retries) {
    const int error = attemptClone(source, to, newName, seal);
    if (error == 0 || error == ESTALE) return error == 0;
    if ((error != EBADF && error != EIO) || retries == kRestartRetriesMax)
      failToClone(from.pathOf(name), error);
  }
}

bool copySpecial(const Folder& from, const std::string& name, const struct stat& status,
                 const Folder& to, const std::string& newName) {
  const auto attributes = readAttributes(from, name, status);
  if (S_ISLNK(status.st_mode)) {
    std::array<char, PATH_MAX + 1> text{};
    if (readlinkat(from.fd(), name.c_str(), text.data(), PATH_MAX) < 0) {
      if (errno == ENOENT || errno == ESTALE || errno == EINVAL) return false;
      failAt("read", from.pathOf(name));
    }
    if (symlinkat(text.data(), to.fd(), newName.c_str()) != 0) failAt("clone", from.pathOf(name));
  } else if (mknodat(to.fd(), newName.c_str(), status.st_mode, status.st_rdev) != 0) {
    failAt("clone", from.pathOf(name));
  }
  applyAttributes(to, newName, attributes);
  return true;
}

}  // namespace

void failToClone(const std::string& path, int code) {
  const std::map<int, const char*> reasons = {
      {EOPNOTSUPP, "clones need feature level 7, or 9 with a restricted key; run `tfs upgrade`"},
      {ENOTTY, "the mount's client is too old; run `tfs client restart`"},
      {EBADF, "the source and the target must be on the same mount"},
      {EMLINK, "it has 4,095 clones already; delete a snapshot"},
      {EAGAIN, "a client that writes it, or one of its OSTs, does not respond; see `tfs health`"}};
  if (!reasons.contains(code)) failAt("clone", path, code);
  throw Failure(code, "cannot clone " + path + ": " + reasons.at(code));
}

bool isOnSameMdt(ino_t one, ino_t other) {
  return onSameMdt(InodeId{one}, InodeId{other});
}

bool copyEntry(const Folder& from, const std::string& name, const struct stat& status,
               const Folder& to, const std::string& newName, bool seal) {
  return S_ISREG(status.st_mode) ? cloneFile(from, name, status.st_ino, to, newName, seal)
                                 : copySpecial(from, name, status, to, newName);
}

void revokeWriteGrants(const Folder& any, uint16_t mdt) {
  const uint32_t index = mdt;
  for (int retries = 0; ioctl(any.fd(), client::kRevokeWriteGrants, &index) != 0; ++retries) {
    if (errno == ENOTTY || errno == EOPNOTSUPP) return;  // below feature level 9
    if (errno != EIO || retries == kRestartRetriesMax) failAt("protect the clones in", any.path());
  }
}

bool LinkedClones::link(const Folder& from, const std::string& name, const struct stat& status,
                        const Folder& to, const std::string& newName) {
  const Folder& scratch = scratchFor(status.st_ino);
  const auto id = scratchNameOf(
      status.st_ino, {status.st_ctim.tv_sec, static_cast<uint32_t>(status.st_ctim.tv_nsec)});
  const MutexLock lock(byInode_.at(status.st_ino % byInode_.size()));
  if (!scratch.find(id) && !copyEntry(from, name, status, scratch, id, false)) return false;
  if (linkat(scratch.fd(), id.c_str(), to.fd(), newName.c_str(), 0) != 0)
    failAt("clone", from.pathOf(name));
  return true;
}

const Folder* LinkedClones::findScratch(ino_t near) {
  const MutexLock lock(mutex_);
  const auto found = scratches_.find(InodeId{near}.birthMdt());
  return found == scratches_.end() ? nullptr : &found->second;
}

void LinkedClones::finish() {
  const MutexLock lock(mutex_);
  for (const auto& [mdt, scratch] : scratches_) discardTree(top_, prefix_ + std::to_string(mdt));
  scratches_.clear();
}

const Folder& LinkedClones::scratchFor(ino_t inode) {
  const uint16_t mdt = InodeId{inode}.birthMdt();
  const MutexLock lock(mutex_);
  if (!scratches_.contains(mdt))
    scratches_.emplace(mdt, top_.makePrivate(prefix_ + std::to_string(mdt), inode));
  return scratches_.at(mdt);
}

}  // namespace trainfs::tfs
