// The origins of files in the store. See docs/design/buckets.md.
#pragma once

#include <optional>

#include "mds/state/model/origin_record.h"
#include "mds/state/model/records.h"
#include "mds/state/store/store.h"

namespace trainfs::mds {

// Whether kLevelSafeBuckets is active.
bool hasSafeBuckets(const View& view);

// A corrupt record counts as none, so its file is never released or replaced.
std::optional<OriginRecord> findOrigin(const View& view, InodeId file);
void putOrigin(Txn& txn, InodeId file, const OriginRecord& record);
void eraseOrigin(Txn& txn, InodeId file);

bool isReleased(const InodeRecord& record);

// The file may get other data or another size: it becomes dirty unless it is released, and its
// export is cancelled. For a file without an origin this costs one lookup.
void markDirty(Txn& txn, InodeId file);
// The clone gets the origin of its source, if that has one, but not its export.
void copyOrigin(Txn& txn, InodeId source, InodeId clone);
// A rename replaces a file. Unless it has an origin, the new one becomes a dirty form of the old.
void inheritOrigin(Txn& txn, const InodeRecord& replaced, const InodeRecord& moved);
// True if both are clean, and come from the same bytes of the same object.
bool haveSameOrigin(const View& view, InodeId one, InodeId other);

// Whether the record allows the data to be dropped, apart from being clean. Without a version ID,
// an overwrite in the bucket would destroy an exported file or a snapshot.
bool isOriginSafe(const OriginRecord& record, bool sealed);

}  // namespace trainfs::mds
