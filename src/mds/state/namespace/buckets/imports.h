// What an import or a refresh may do to a name. The leader plans by these rules, and apply() checks
// them again. See docs/design/buckets.md.
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "mds/state/model/origin_record.h"
#include "mds/state/model/records.h"
#include "mds/state/store/store.h"
#include "trainfs/result.h"

namespace trainfs::mds {

struct ImportTarget {
  enum State : uint8_t {
    kFree,
    kCurrent,   // a file with this origin has the name
    kOutdated,  // a clean file without writers has it, whose origin is another version of the
                // object
    kTaken,     // anything else has it
  };
  State state = kFree;
  InodeId inode;
};
// This MDT must have that name of the directory.
ImportTarget importTarget(const View& view, const InodeRecord& directory, std::string_view name,
                          const Origin& origin);

// ESTALE: the file has another origin, or is not released although `onlyReleased` is set. EBUSY: it
// may have data that the bucket lacks. EROFS: it is part of a snapshot.
Status mayRemoveImported(const View& view, const InodeRecord& file, const Origin& origin,
                         bool onlyReleased);
// The further rules of kLevelSafeBuckets, which the leader checks at every level. EBUSY: a refresh
// would remove a kept file. EACCES: the file has a name outside `op.within`.
Status checkRemovalGuards(const View& view, const InodeRecord& file, const RemoveImportedOp& op);

// MDT0 has them. Corrupt records are left out.
std::vector<BucketLink> bucketLinks(const View& view);

}  // namespace trainfs::mds
