#include "snapshot/tree_restore.h"

#include <fcntl.h>

#include <algorithm>
#include <array>
#include <cstdio>
#include <set>

#include "snapshot/snapshot_directory.h"
#include "snapshot/tree_clone.h"
#include "snapshot/tree_compare.h"
#include "snapshot/tree_remove.h"
#include "trainfs/protocol/changes.h"
#include "tree/file_origin.h"

namespace trainfs::tfs {
namespace {

constexpr const char* kRestorePrefix = ".tfs-restore-";

bool isRefusedOrFull(int error) {
  return error == EACCES || error == EPERM || error == EDQUOT;
}

// Returns an errno, or 0.
int copyRestoredRange(int source, int target, off_t offset, off_t end) {
  std::string data(kMiB, '\0');
  while (offset < end) {
    const ssize_t got = pread(source, data.data(), std::min<size_t>(end - offset, kMiB), offset);
    if (got <= 0) return got == 0 ? EIO : errno;
    const ssize_t put = pwrite(target, data.data(), got, offset);
    if (put < 0) return errno;
    offset += put;
  }
  return fsync(target) == 0 ? 0 : errno;
}

// That needs no right to change the directory, and no room for both versions. The file grows first,
// so it keeps its contents if there is no room for that.
void copyInPlace(const Folder& from, const Folder& into, const std::string& name,
                 const Warn& warn) {
  constexpr int kFlags = O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC;
  const Descriptor source(openat(from.fd(), name.c_str(), O_RDONLY | kFlags));
  if (!source) failAt("read", from.pathOf(name));
  const Descriptor target(openat(into.fd(), name.c_str(), O_WRONLY | kFlags));
  struct stat present{};
  if (!target || fstat(*target, &present) != 0) failAt("restore", into.pathOf(name));
  const auto wanted = from.stat(name);
  const bool isSourceReleased = isReleasedLayout(layoutTextOf(from, name));
  const bool isTargetReleased = isReleasedLayout(layoutTextOf(into, name));
  const bool grows = wanted.st_size > present.st_size;
  if (isSourceReleased || (isTargetReleased && grows))
    warn("the quota or the permissions do not allow a clone at " + into.pathOf(name) +
         ", so restoring it needs a download from its bucket");
  if (char first = 0; isSourceReleased && pread(*source, &first, 1, 0) < 0)
    failAt("read", from.pathOf(name));
  // A write would first download what it overwrites.
  if (isTargetReleased && !grows && ftruncate(*target, 0) != 0)
    failAt("restore", into.pathOf(name));
  const off_t common = std::min(present.st_size, wanted.st_size);
  if (const int error = copyRestoredRange(*source, *target, common, wanted.st_size)) {
    failAt(ftruncate(*target, present.st_size) == 0 ? "restore" : "finish restoring",
           into.pathOf(name), error);
  }
  int error = copyRestoredRange(*source, *target, 0, common);
  if (error == 0 && ftruncate(*target, wanted.st_size) != 0) error = errno;
  if (error != 0) failAt("finish restoring", into.pathOf(name), error);
  applyAttributes(into, name, readAttributes(from, name, wanted));
}

class TreeRestore {
 public:
  TreeRestore(const Folder& directory, bool removesOthers, const Warn& warn)
      : snapshots_(directory.open(kSnapshotsName)), removesOthers_(removesOthers), warn_(warn) {}

  // Missing directories on the way are created, and get their attributes from the snapshot.
  void restorePath(const Folder& from, const Folder& into, const std::string& path) {
    const size_t slash = path.find('/');
    const auto name = path.substr(0, slash);
    from.stat(name);  // it must exist
    if (slash == std::string::npos) return restoreEntry(from, into, name);
    const Folder source = from.open(name);
    const bool isMissing = !into.find(name);
    const Folder target = isMissing ? into.makePrivate(name) : into.open(name);
    restorePath(source, target, path.substr(slash + 1));
    if (isMissing) applyAttributes(target, ".", readAttributes(source, ".", source.stat()));
  }

  uint64_t finish() {
    links_.finish();
    for (const uint16_t mdt : mdts_) revokeWriteGrants(snapshots_, mdt);
    return count_;
  }

  // An entry that cannot be restored does not stop the others.
  void requireComplete() const {
    if (!firstFailure_) return;
    throw Failure(firstFailure_->code, std::string(firstFailure_->what()) +
                                           " (entries restored: " + std::to_string(count_) +
                                           ", failed: " + std::to_string(failures_) + ")");
  }

 private:
  void restoreEntry(const Folder& from, const Folder& into, const std::string& name) {
    if (name == kSnapshotsName && into.hasSnapshots())
      throw Failure(EEXIST, into.pathOf(name) + " holds snapshots now; use `tfs clone` for it");
    const auto wanted = from.find(name);
    const auto present = into.find(name);
    const bool isFolder = present && S_ISDIR(present->st_mode);
    if (!wanted) {
      if (!present || !removesOthers_) return;
      removeTree(into, name);
    } else if (isFolder && S_ISDIR(wanted->st_mode)) {
      return restoreFolder(from.open(name), into.open(name));
    } else if (present && areEqual(from, name, *wanted, into, name, *present)) {
      return;
    } else if (isFolder && !removesOthers_) {
      throw Failure(EISDIR,
                    into.pathOf(name) + " is a directory now; move it away, or use --delete");
    } else {
      replace(from, into, name, *wanted, present);
    }
    ++count_;
  }

  void restoreFolder(const Folder& source, const Folder& target) {
    const auto restore = [&](const Folder& from, const Folder& into, const std::string& name,
                             const std::string& /*path*/) {
      const uint64_t before = count_;
      try {
        restoreEntry(from, into, name);
      } catch (const Failure& error) {
        if (failures_++ == 0) firstFailure_ = error;
      }
      const std::array times = {timespec{0, UTIME_OMIT}, from.stat().st_mtim};
      if (count_ != before) futimens(into.fd(), times.data());
    };
    visitPossibleDifferences(source, target, true, progress_, restore);
    auto attributes = readAttributes(source, ".", source.stat());
    if (!source.hasTrueOwners()) {
      attributes.status.st_uid = target.stat().st_uid;
      attributes.status.st_gid = target.stat().st_gid;
    }
    applyAttributes(target, ".", attributes);
  }

  // The clone is made in its directory, so it gets that one's project, and appears by a rename.
  void replace(const Folder& from, const Folder& into, const std::string& name,
               const struct stat& wanted, const std::optional<struct stat>& present) {
    const auto copy = temporaryName(kRestorePrefix);
    try {
      makeClone(from, name, wanted, into, copy);
      if (present && (S_ISDIR(present->st_mode) || S_ISDIR(wanted.st_mode))) removeTree(into, name);
      if (renameat(into.fd(), copy.c_str(), into.fd(), name.c_str()) != 0)
        failAt("restore", into.pathOf(name));
    } catch (const Failure& error) {
      discardTree(into, copy);
      if (!isRefusedOrFull(error.code) || !present || !S_ISREG(present->st_mode) ||
          !S_ISREG(wanted.st_mode))
        throw;
      copyInPlace(from, into, name, warn_);
    }
  }

  // Hard links across the whole restore need a scratch directory among the snapshots. Without the
  // right to make one, or in another project, only those within this entry stay.
  void makeClone(const Folder& from, const std::string& name, const struct stat& wanted,
                 const Folder& into, const std::string& copy) {
    try {
      makeCloneWith(&links_, from, name, wanted, into, copy);
    } catch (const Failure& error) {
      if (error.code != EXDEV && error.code != EACCES && error.code != EPERM) throw;
      discardTree(into, copy);
      makeCloneWith(nullptr, from, name, wanted, into, copy);
    }
  }

  void makeCloneWith(LinkedClones* links, const Folder& from, const std::string& name,
                     const struct stat& wanted, const Folder& into, const std::string& copy) {
    if (S_ISDIR(wanted.st_mode)) {
      cloneTree(from.open(name), into.makePrivate(copy, wanted.st_ino), {.links = links});
      return;
    }
    mdts_.insert(InodeId{wanted.st_ino}.birthMdt());
    bool isCloned = false;
    if (links == nullptr || (wanted.st_nlink == 1 && !S_ISREG(wanted.st_mode))) {
      const Staging staging(into, kRestorePrefix, wanted.st_ino);
      isCloned = copyEntry(from, name, wanted, staging.folder(), copy, false);
      if (isCloned && renameat(staging.folder().fd(), copy.c_str(), into.fd(), copy.c_str()) != 0)
        failAt("restore", into.pathOf(name));
    } else {
      isCloned = wanted.st_nlink > 1 ? links->link(from, name, wanted, into, copy)
                                     : copyEntry(from, name, wanted, into, copy, false);
    }
    if (!isCloned) failAt("restore", into.pathOf(name), ESTALE);
  }

  const Folder snapshots_;
  const bool removesOthers_;
  const Warn& warn_;
  LinkedClones links_{snapshots_, kUnfinishedPrefix};
  std::set<uint16_t> mdts_;  // of the files that it has cloned one by one
  uint64_t count_ = 0, failures_ = 0;
  std::optional<Failure> firstFailure_;
  Progress progress_{"entries"};
};

}  // namespace

uint64_t restoreTree(const Folder& snapshot, const Folder& directory,
                     const std::vector<std::string>& paths, bool removesOthers, const Warn& warn) {
  TreeRestore restore(directory, removesOthers, warn);
  try {
    for (const auto& path : paths) restore.restorePath(snapshot, directory, path);
  } catch (const Failure&) {
    restore.finish();
    throw;
  }
  const uint64_t count = restore.finish();
  restore.requireComplete();
  return count;
}

}  // namespace trainfs::tfs
