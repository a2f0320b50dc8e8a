// Searches an MDT's store for the records that name certain OSTs, a bounded number at a time. Runs
// on the MDS event loop.
#pragma once

#include <cstdint>
#include <set>
#include <string>

#include "mds/cluster/map/cluster_map.h"
#include "mds/state/store/store.h"
#include "protocol/drain_census.h"

namespace trainfs::mds {

struct ScanStep {
  DrainCensus found;
  std::set<InodeId> heldDirectories;  // with a reserved layout on a draining OST
  std::string next;                   // empty: the scan is complete
};

// `cursor` is empty, or the `next` of the step before. A complete scan misses no layout that names
// an OST throughout, even if the layout passes from one kind of record to another meanwhile.
ScanStep scanForOsts(const View& view, const OstTable& table, const std::set<uint32_t>& osts,
                     const std::string& cursor);
// Reads the records of that step; see readers/touch.h.
void touchOstScan(const View& view, const std::string& cursor);
bool isScanCursor(const std::string& cursor);

}  // namespace trainfs::mds
