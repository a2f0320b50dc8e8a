// Finds the next records to purge, in the index by user and age. Each function reads one bounded
// page, and with it the records that the purge will change. `from` is empty, or the `next` of the
// page before. Pure.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "mds/base/trash_amount.h"
#include "mds/maintenance/trash/trash_victims.h"
#include "mds/state/model/command.h"
#include "mds/state/store/store.h"

namespace trainfs::mds {

inline constexpr size_t kPurgesPerCommand = 256;

struct PurgePage {
  std::vector<TrashAction> actions;
  std::string next;                        // empty: no further record qualifies
  uint64_t entries = 0;                    // that the actions purge
  uint64_t storedBytes = 0;                // likewise, on the MDT
  std::map<uint32_t, TrashAmount> chains;  // likewise, by chain; only from planOstPurge()
  std::map<uint32_t, RemovedNameId> last;  // likewise: the last record with data on each OST
};

// The user's records from before `beforeNs`.
PurgePage planExpiry(const View& view, uint32_t uid, const std::string& from, uint64_t beforeNs,
                     size_t actionsMax);

// The user's oldest records that take `bytes` of the MDT. A directory stays while the trash may
// have entries below it.
PurgePage planMdtPurge(const View& view, uint32_t uid, const std::string& from, uint64_t bytes);

struct OstPurge {
  // Nothing: all files of all users that have objects there, whatever their sizes are said to be.
  std::optional<uint32_t> uid;
  std::map<uint32_t, OstNeed> needs;                 // by OST
  std::map<uint32_t, std::vector<uint32_t>> chains;  // that can be purged, with their members

  // Subtracts what has gone from one chain. OSTs that have enough leave `needs`.
  void deduct(uint32_t chain, const TrashAmount& amount);
};
// The user's oldest files that free what these OSTs need.
PurgePage planOstPurge(const View& view, OstPurge purge, const std::string& from);

// All files that have a stripe with a single copy on one of these OSTs.
PurgePage planOstRemoval(const View& view, const std::set<uint32_t>& osts, const std::string& from);

}  // namespace trainfs::mds
