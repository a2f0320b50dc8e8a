// Finds the OSTs for which the trash may have to be purged, and measures their free space. Runs on
// the MDS event loop.
#pragma once

#include <kj/async.h>
#include <kj/timer.h>

#include <cstdint>
#include <optional>
#include <set>
#include <vector>

#include "mds/cluster/map/cluster_map.h"

namespace trainfs::mds {

// The OSTs that have the chain's objects or are getting them, also those that are down.
std::vector<uint32_t> holdingMembersOf(const OstTable& table, uint32_t chain);
// The OSTs that have missed changes of a chain, and so may have objects that their resync removes.
std::set<uint32_t> findOutdatedOsts(const OstTable& table);
// The OSTs that are up and get the chain's writes.
std::vector<uint32_t> writtenMembersOf(const OstTable& table, uint32_t chain);
// Of these, the one that is closest to refusing a write.
std::optional<uint32_t> fullestMemberOf(const OstTable& table, uint32_t chain);

// The members of the chains, and then the OSTs with kept files that are shortest by their last
// reports. At most kShortOstsAtOnce.
std::set<uint32_t> findOstsToRelieve(const OstTable& table, const std::set<uint32_t>& chains);

// Updates the table with the free space of these OSTs. Returns those that have replied.
kj::Promise<std::set<uint32_t>> measureOsts(OstTable& table, kj::Timer& timer,
                                            std::set<uint32_t> osts);

}  // namespace trainfs::mds
