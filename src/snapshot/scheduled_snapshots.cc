#include "snapshot/scheduled_snapshots.h"

#include <fcntl.h>

#include <cstdio>
#include <map>

#include "backup_formats/snapshot_schedules.h"
#include "snapshot/snapshot_directory.h"
#include "snapshot/snapshots.h"
#include "snapshot/tree_compare.h"
#include "trainfs/protocol/changes.h"
#include "tree/directory_reader.h"

namespace trainfs::tfs {
namespace {

// It tells the work of a schedule from that of a command, which may still be running.
std::string scheduledWorkPrefix() {
  return std::string(kUnfinishedPrefix) + "auto-";
}

// Oldest first. They are all on the MDT of the directory, whose inode numbers only grow. Names and
// times could come from a wrong clock.
std::map<ino_t, std::string> completeScheduledSnapshots(const Folder& directory) {
  std::map<ino_t, std::string> byAge;
  const auto snapshots = findSnapshots(directory);
  if (!snapshots) return byAge;
  for (const auto& [created, each] : listSnapshots(directory))
    if (each.isComplete && each.isAdministrators && backup::isScheduledName(each.name))
      if (const auto status = snapshots->find(each.name)) byAge[status->st_ino] = each.name;
  return byAge;
}

// Runs in the same second get later names. A name that is far ahead comes from a wrong clock.
std::string nextScheduledName(const Folder& directory, const Folder& snapshots, uint64_t seconds) {
  constexpr uint64_t kAheadSecondsMax = 60;
  const auto complete = completeScheduledSnapshots(directory);
  std::string newest = complete.empty() ? "" : complete.rbegin()->second;
  if (newest > backup::scheduledName(seconds + kAheadSecondsMax)) newest.clear();
  for (;; ++seconds)
    if (auto name = backup::scheduledName(seconds); name > newest && !snapshots.find(name))
      return name;
}

bool hasNoEntries(const Folder& directory) {
  DirectoryReader reader(directory.fd(), ".");
  return reader.next() == nullptr && reader.error() == 0;
}

}  // namespace

// The owner of the directory can use any name, but only an administrator can set kUncharged. A run
// sets it while its directory is still empty.
void removeScheduleRemains(const Folder& directory) {
  const auto snapshots = findSnapshots(directory);
  if (!snapshots) return;
  for (const auto& name : snapshots->list()) {
    const bool isWork = name.starts_with(scheduledWorkPrefix());
    const auto found =
        isWork || backup::isScheduledName(name) ? snapshots->tryOpen(name) : std::nullopt;
    const auto marks = found ? found->marks() : std::nullopt;
    if (!marks || (*marks & kSealed) != 0) continue;
    if ((*marks & kUncharged) != 0)
      deleteSnapshots(directory, {name}, scheduledWorkPrefix());
    else if (isWork)
      unlinkat(snapshots->fd(), name.c_str(), AT_REMOVEDIR);
  }
}

bool needsScheduledSnapshot(const Folder& directory) {
  const auto complete = completeScheduledSnapshots(directory);
  if (complete.empty()) return true;
  if (hasNoEntries(directory)) return false;
  const Folder newest = openSnapshot(directory, complete.rbegin()->second);
  try {
    return treesDiffer(newest, directory);
  } catch (const Failure& error) {
    // An entry has gone during the comparison.
    if (error.code == ENOENT || error.code == ESTALE || error.code == ENOTDIR) return true;
    throw;
  }
}

std::pair<std::string, CloneTotals> createScheduledSnapshot(const Folder& directory,
                                                            uint64_t nowSeconds) {
  const auto name = nextScheduledName(directory, ensureSnapshots(directory), nowSeconds);
  return {name, createSnapshot(directory, name, true, scheduledWorkPrefix())};
}

std::optional<std::string> expireScheduledSnapshot(const Folder& directory, uint64_t keep,
                                                   std::map<std::string, SnapshotMounts>& mounted) {
  for (auto left = completeScheduledSnapshots(directory); left.size() > keep;
       left.erase(left.begin())) {
    const std::string& name = left.begin()->second;
    const auto isMounted = [&] {
      auto mounts = directory.mountsOf(joinPath(kSnapshotsName, name));
      if (mounts.count != 0) mounted[name] = std::move(mounts);
      return mounted.contains(name);
    };
    if (mounted.contains(name) || isMounted()) continue;
    try {
      deleteSnapshots(directory, {name}, scheduledWorkPrefix());
      return name;
    } catch (const Failure& error) {
      if (error.code != EBUSY || !isMounted()) throw;
    }
  }
  return std::nullopt;
}

}  // namespace trainfs::tfs
