// A scan of the regular files of an MDT that includes those in the trash. A file keeps its number
// when it enters the trash, and gets a higher one when it is restored. So one cursor for both kinds
// misses no objects, whatever is removed or restored between two pages.
#pragma once

#include <cstddef>
#include <functional>

#include "mds/state/model/records.h"
#include "mds/state/model/trash_records.h"
#include "mds/state/namespace/paged_scan.h"
#include "mds/state/store/store.h"

namespace trainfs::mds {

// `kept` is null for a file outside the trash. Returns the work for ScanPage::addWork().
using VisitFileOrKept = std::function<size_t(const InodeRecord& file, const KeptInode* kept)>;

// As FileCursor::advance(). The limits on records and work apply to each kind of file. A file
// outside the trash can be visited again with the next page. Corrupt kept inodes are skipped.
void advanceWithKept(const View& view, FileCursor& files, const ScanPage::Rules& rules,
                     const VisitFileOrKept& visit);

}  // namespace trainfs::mds
