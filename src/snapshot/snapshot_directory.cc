#include "snapshot/snapshot_directory.h"

#include <fcntl.h>
#include <sys/xattr.h>

#include <array>
#include <cstdio>

#include "admin/output/plain_text.h"
#include "snapshot/tree_remove.h"
#include "trainfs/protocol/changes.h"

namespace trainfs::tfs {

std::optional<Folder> findSnapshots(const Folder& directory) {
  if (!directory.find(kSnapshotsName)) return std::nullopt;
  if (!directory.hasSnapshots() && directory.find(kSnapshotsName))
    throw Failure(EEXIST, directory.pathOf(kSnapshotsName) +
                              " was not made by tfs; rename it to use snapshots here");
  return directory.tryOpen(kSnapshotsName);
}

Folder ensureSnapshots(const Folder& directory) {
  if (auto found = findSnapshots(directory)) return *std::move(found);
  const auto status = directory.stat();
  directory.mark(".", kHasSnapshots);
  const bool isNew = mkdirat(directory.fd(), kSnapshotsName, S_IRWXU) == 0;
  if (!isNew && errno != EEXIST) failAt("create", directory.pathOf(kSnapshotsName));
  directory.mark(".", kHasSnapshots);  // the deletion of the last snapshot may have removed it
  Folder snapshots = directory.open(kSnapshotsName);
  if (!isNew) return snapshots;
  // Each snapshot has the permissions that the directory had.
  fremovexattr(snapshots.fd(), "system.posix_acl_access");
  if (fchown(snapshots.fd(), status.st_uid, -1) != 0 || fchmod(snapshots.fd(), 0755) != 0)
    failAt("create", snapshots.path());
  const std::array times = {timespec{0, UTIME_OMIT}, status.st_mtim};
  futimens(directory.fd(), times.data());  // its listing has not changed
  return snapshots;
}

void dropSnapshotsIfEmpty(const Folder& directory) {
  if (unlinkat(directory.fd(), kSnapshotsName, AT_REMOVEDIR) != 0) return;
  try {
    directory.mark(".", kHasSnapshots, true);
  } catch (const Failure& error) {
    if (error.code != ENOTEMPTY) throw;  // another command has made it again
  }
  if (directory.find(kSnapshotsName)) directory.mark(".", kHasSnapshots);
}

Staging::~Staging() {
  try {
    discardTree(parent_, name_);
  } catch (const std::exception& error) {
    std::fprintf(stderr, "tfs: %s\n", printable(error.what()).c_str());
  }
}

}  // namespace trainfs::tfs
