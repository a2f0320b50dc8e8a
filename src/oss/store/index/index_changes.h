// What each IndexChange does to the keys of the object index. These throw as the transaction does.
#pragma once

#include "oss/store/index/commit_queue.h"
#include "oss/store/index/index_database.h"
#include "oss/store/index/start_file.h"

namespace trainfs::oss {

void applyChange(IndexTransaction& transaction, const IndexChange& change);

// A record that cannot be decoded counts as that of a crashed server.
StoredRun loadRun(IndexTransaction& transaction);

// Each start has resumed at `lastTransaction`, unless the start file knows an earlier one.
KnownStarts loadStarts(IndexTransaction& transaction, KnownStarts saved, uint64_t lastTransaction);

}  // namespace trainfs::oss
