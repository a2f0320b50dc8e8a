// A write or punch that has timed out on a `soft` mount can still reach its OST. The file stays
// open for writing until that is no longer possible, so that no client caches the data before.
#include <utility>
#include <vector>

#include "client/file/file_io.h"
#include "striping/layout.h"

namespace trainfs::client {

bool FileIo::staysOpenForLateChanges(const InodePtr& inode) {
  if (!data_.timesOutChanges()) return false;
  std::vector<ObjectRef> objects;
  {
    const std::lock_guard lock(inode->mutex);
    if (inode->writers != 0 || !inode->layout ||
        std::exchange(inode->fencedChanges, inode->failedChanges) == inode->failedChanges)
      return false;
    for (const auto& placed : striping::objectsOf(inode->id, *inode->layout, false))
      objects.push_back({placed.object, placed.chain});
  }
  inodes_.addHandle(inode, true);
  auto record =
      shareRecord(inode->records, ChangeRecord{inode->id, ChangeRecord::Stage::kInFlight});
  ++lateFences_;
  data_.fencePredecessor(std::move(objects), [this, inode, record = std::move(record)] {
    --lateFences_;
    inodes_.forgetData(inode->id);
    tellPages(inode, [this, inode, record](Status) { close(inode, true); });
  });
  return true;
}

}  // namespace trainfs::client
