// The origins of files in the store. See docs/design/buckets.md.
#pragma once

#include <optional>

#include "mds/state/model/origin_record.h"
#include "mds/state/store/store.h"

namespace trainfs::mds {

// A corrupt record counts as none, so its file is never released or replaced.
std::optional<OriginRecord> findOrigin(const View& view, InodeId file);
void putOrigin(Txn& txn, InodeId file, const OriginRecord& record);

}  // namespace trainfs::mds
