#include "snapshot/work_directory.h"

#include <fcntl.h>
#include <sys/file.h>

#include "snapshot/snapshot_directory.h"
#include "trainfs/protocol/changes.h"

namespace trainfs::tfs {

Folder openWorkDirectory(const Folder& directory, const std::string& name) {
  const Folder snapshots = ensureSnapshots(directory);
  if (mkdirat(snapshots.fd(), name.c_str(), S_IRWXU) != 0 && errno != EEXIST)
    failAt("create", snapshots.pathOf(name));
  Folder work = snapshots.open(name);
  if (work.stat().st_uid != 0 || (work.stat().st_mode & (S_IRWXG | S_IRWXO)) != 0)
    throw Failure(EPERM, work.path() + " must belong to root, with mode 700");
  work.mark(".", kUncharged);
  return work;
}

Descriptor lockIn(const Folder& work, const std::string& name, bool waits) {
  Descriptor file(openat(work.fd(), (name + ".lock").c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600));
  if (file && flock(*file, LOCK_EX | (waits ? 0 : LOCK_NB)) == 0) return file;
  if (errno != EWOULDBLOCK) failAt("lock", work.pathOf(name + ".lock"));
  return Descriptor();
}

}  // namespace trainfs::tfs
