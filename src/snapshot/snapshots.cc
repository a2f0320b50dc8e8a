#include "snapshot/snapshots.h"

#include <fcntl.h>

#include <cstdio>
#include <filesystem>

#include "backup_formats/manifest.h"
#include "snapshot/refusals.h"
#include "snapshot/snapshot_directory.h"
#include "snapshot/tree_remove.h"
#include "snapshot/tree_restore.h"
#include "trainfs/protocol/changes.h"

namespace trainfs::tfs {
namespace {

namespace fs = std::filesystem;

bool isSnapshotName(const std::string& name) {
  return !name.empty() && name.size() <= kNameBytesMax && name[0] != '.' &&
         name.find('/') == std::string::npos;
}

void requireNotSnapshots(const Folder& directory) {
  struct stat sibling{};
  const auto own = directory.stat();
  if (fstatat(directory.fd(), "../.snapshots", &sibling, AT_SYMLINK_NOFOLLOW) == 0 &&
      sibling.st_dev == own.st_dev && sibling.st_ino == own.st_ino &&
      directory.open("..").hasSnapshots())
    throw Failure(EINVAL, directory.path() + " holds snapshots, and cannot have any of its own");
}

// Root on a mount with a restricted key is refused, and is charged like a user.
void exemptFromQuotas(const Folder& staging) {
  try {
    if (geteuid() == 0) staging.mark(".", kUncharged);
  } catch (const Failure& error) {
    if (error.code != EPERM) throw;
  }
}

// It loses its name first, so that no partial snapshot is left under it.
std::string takeNameAway(const Folder& snapshots, const std::string& name,
                         const std::string& prefix) {
  const auto doomed = temporaryName(prefix);
  if (renameat(snapshots.fd(), name.c_str(), snapshots.fd(), doomed.c_str()) != 0 &&
      (errno != EIO || !snapshots.find(doomed)))
    failAt("delete", snapshots.pathOf(name));
  return doomed;
}

// A snapshot that keeps its name must keep its seal. The kernel does not check the ioctl that
// removes a seal against a read-only mount.
std::string unsealAndTakeNameAway(const Folder& snapshots, const Folder& top,
                                  const std::string& name, const std::string& prefix) {
  if (faccessat(snapshots.fd(), ".", W_OK, AT_EACCESS) != 0 && errno == EROFS)
    failAt("delete", top.path());
  const bool wasSealed = top.isImmutable();
  top.mark(".", kSealed, true);
  try {
    return takeNameAway(snapshots, name, prefix);
  } catch (const Failure& error) {
    if (wasSealed && error.code != ENOENT) top.mark(".", kSealed);
    throw;
  }
}

CloneTotals fillSnapshot(const Folder& directory, const std::string& name, bool perFile,
                         const std::string& prefix, CreateStep& step) {
  const Folder snapshots = ensureSnapshots(directory);
  if (snapshots.find(name))
    throw Failure(EEXIST,
                  "the name exists already; choose another one, or free it with "
                  "`tfs snapshot delete`");
  const Staging staging(snapshots, prefix, directory.stat().st_ino);
  step = CreateStep::kClone;
  const Folder& top = staging.folder();
  exemptFromQuotas(top);
  const auto hasItsName = [&] {
    const auto found = snapshots.find(name);
    return found && found->st_ino == top.stat().st_ino;
  };
  const auto giveName = [&] {
    const int renamed = renameat2(snapshots.fd(), staging.name().c_str(), snapshots.fd(),
                                  name.c_str(), RENAME_NOREPLACE);
    if (const int error = errno; renamed != 0 && !hasItsName())
      failAt("create", snapshots.pathOf(name), error);
  };
  try {
    const auto totals =
        cloneTree(directory, top, {.seal = true, .beforeLastSeal = giveName, .perFile = perFile});
    // The owner of the directory could rename it until it was sealed.
    if (hasItsName() && top.isImmutable()) return totals;
    throw Failure(EBUSY, "it was renamed while it was being made; try again");
  } catch (const Failure&) {
    if (hasItsName() && !top.isImmutable())
      discardTree(snapshots, takeNameAway(snapshots, name, prefix));
    throw;
  }
}

// access(2) cannot tell, because it ignores the restrictions of the mount's key.
std::optional<Folder> openIfReadable(const Folder& snapshots, const std::string& name) {
  try {
    return snapshots.tryOpen(name);
  } catch (const Failure& error) {
    if (error.code != EACCES) throw;
    return std::nullopt;
  }
}

}  // namespace

CloneTotals createSnapshot(const Folder& directory, const std::string& name, bool perFile,
                           const std::string& workPrefix) {
  if (!isSnapshotName(name))
    throw Failure(EINVAL, "the name of a snapshot has 1 to 255 bytes, no '/', and no '.' in front");
  requireNotSnapshots(directory);
  auto step = CreateStep::kPrepare;
  try {
    return fillSnapshot(directory, name, perFile, workPrefix, step);
  } catch (const Failure& error) {
    if (error.code != EEXIST) dropSnapshotsIfEmpty(directory);
    throw explainFailedCreate(directory, name, step, error);
  }
}

std::multimap<Time, ListedSnapshot> listSnapshots(const Folder& directory) {
  std::multimap<Time, ListedSnapshot> byTime;
  const auto snapshots = findSnapshots(directory);
  for (const auto& name : snapshots ? snapshots->list() : std::vector<std::string>()) {
    const auto status = snapshots->find(name);
    if (!status || (!isSnapshotName(name) && !name.starts_with(kUnfinishedPrefix))) continue;
    const auto opened = openIfReadable(*snapshots, name);
    const bool isComplete = isSnapshotName(name) && (!opened || opened->isImmutable());
    const uint32_t marks = opened ? opened->marks().value_or(0) : 0;
    const bool isAdministrators = (marks & (kSealed | kSealedByOwner | kSealedByTenant)) == kSealed;
    const Time created{status->st_ctim.tv_sec, static_cast<uint32_t>(status->st_ctim.tv_nsec)};
    byTime.emplace(created, ListedSnapshot{name, isComplete, isAdministrators});
  }
  return byTime;
}

Folder openSnapshot(const Folder& directory, const std::string& name) {
  const auto snapshots = isSnapshotName(name) ? findSnapshots(directory) : std::nullopt;
  auto snapshot = snapshots ? snapshots->tryOpen(name) : std::nullopt;
  if (!snapshot)
    throw Failure(ENOENT, directory.path() + " has no snapshot '" + name +
                              "'; see `tfs snapshot list " + directory.path() + "`");
  return *std::move(snapshot);
}

void deleteSnapshots(const Folder& directory, const std::vector<std::string>& names,
                     const std::string& workPrefix) {
  for (const auto& name : names) {
    const bool isUnfinished = name.starts_with(kUnfinishedPrefix) && name.find('/') == name.npos;
    std::optional<Folder> top;
    try {
      if (!isUnfinished) top = openSnapshot(directory, name);
      const auto snapshots = findSnapshots(directory);
      if (!snapshots) failAt("delete", joinPath(directory.pathOf(kSnapshotsName), name), ENOENT);
      const auto doomed = top ? unsealAndTakeNameAway(*snapshots, *top, name, workPrefix)
                              : takeNameAway(*snapshots, name, workPrefix);
      top.reset();
      discardTree(*snapshots, doomed);
    } catch (const Failure& error) {
      if (error.code == ENOENT) throw;
      throw explainFailedDelete(directory, name, top, error);
    }
  }
  dropSnapshotsIfEmpty(directory);
}

uint64_t restoreSnapshot(const Folder& directory, const std::string& name,
                         const std::vector<std::string>& wanted, bool removesOthers,
                         const Warn& warn) {
  const Folder snapshot = openSnapshot(directory, name);
  if (!snapshot.isImmutable()) throw Failure(EINVAL, snapshot.path() + " is unfinished");
  std::vector<std::string> paths;
  for (const auto& word : wanted) {
    auto path = fs::path(word).lexically_normal().string();
    if (path.ends_with('/')) path.pop_back();
    if (path != "." && !backup::isPlainRelativePath(path))
      throw Failure(EINVAL, "'" + word + "' must be a path relative to " + directory.path());
    paths.push_back(path);
  }
  if (paths.empty()) paths = {"."};
  return restoreTree(snapshot, directory, paths, removesOthers, warn);
}

CloneTotals clonePath(const std::string& sourceText, const std::string& targetText, bool perFile) {
  std::error_code error;
  const auto source = fs::canonical(sourceText, error);
  if (error) failAt("clone", sourceText, error.value());
  auto target = fs::absolute(targetText);
  if (fs::is_directory(target, error))
    target /= source.filename();
  else if (!target.has_filename())
    target = target.parent_path();
  const bool isFolder = fs::is_directory(source, error);
  if (!isFolder && targetText.ends_with('/') && !fs::is_directory(targetText, error))
    failAt("create", targetText, ENOTDIR);
  const Folder from(isFolder ? source : source.parent_path());
  const Folder to(target.parent_path());
  requireTrainfs(from);
  requireTrainfs(to);
  const std::string name = target.filename();
  if (to.find(name)) failAt("create", target, EEXIST);
  const Staging staging(to, ".tfs-clone-");
  const auto totals =
      cloneEntry(from, isFolder ? "." : source.filename(), staging.folder(), name, perFile);
  // Only root can move a directory that it cannot write.
  const mode_t mode = staging.folder().stat(name).st_mode & ALLPERMS;
  const bool isLocked = isFolder && (mode & S_IWUSR) == 0 && geteuid() != 0;
  if (isLocked) fchmodat(staging.folder().fd(), name.c_str(), mode | S_IWUSR, 0);
  if (renameat2(staging.folder().fd(), name.c_str(), to.fd(), name.c_str(), RENAME_NOREPLACE) != 0)
    failAt("create", target);
  if (isLocked) fchmodat(to.fd(), name.c_str(), mode, 0);
  return totals;
}

}  // namespace trainfs::tfs
