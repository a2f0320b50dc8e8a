#include "mds/maintenance/buckets/file_checks.h"

#include <cerrno>

#include "mds/readers/touch.h"
#include "mds/state/namespace/buckets/origins.h"
#include "mds/state/namespace/clones.h"
#include "mds/state/namespace/inodes.h"
#include "mds/state/namespace/namespace.h"

namespace trainfs::mds {

Refusal checkUnwritten(const View& view, InodeId file) {
  if (isChanging(view, file)) return {EBUSY, "it is open for writing"};
  return {};
}

Refusal checkReleasable(const View& view, const BucketFile& file) {
  if (!file.record) return {ENODATA, "it is not in a bucket; export it first"};
  if (auto refusal = checkUnwritten(view, file.inode); refusal.error != 0) return refusal;
  if (file.record->dirty)
    return {EBUSY, "it has changes that are not in the bucket; export it first"};
  if (view.get(moveKey(file.inode))) return {EBUSY, "it is being moved"};
  if (file.record->pinnedUntilSeconds > lastCommandTime(view).seconds)
    return {EBUSY, "another file was exported over its object, so this may be the last copy"};
  if (file.sizeBytes != 0 && !isOriginSafe(*file.record, file.sealed))
    return {ENOTSUP,
            "its object has no version ID, so an overwrite in the bucket would destroy the only "
            "copy; turn on the bucket's versioning"};
  return {};
}

void touchBucketFile(const View& view, InodeId file) {
  touchPath(view, file);
  (void)findBucketFile(view, file);
}

}  // namespace trainfs::mds
