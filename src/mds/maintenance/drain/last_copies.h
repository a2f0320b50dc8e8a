// Finds out whether an OST that has left its chains may still have data that their members lack.
// docs/design/replication.md#former-members. Runs on the MDS event loop.
#pragma once

#include <kj/async.h>
#include <kj/timer.h>

#include <cstdint>
#include <set>

#include "mds/state/settings/cluster_config.h"

namespace trainfs::mds {

class ChainService;
class OstTable;

// EBUSY: one of `leaving` may have such data. EAGAIN: a member is missing or has not answered.
kj::Promise<Refusal> checkNoLastCopies(OstTable& osts, const ChainService& chains, kj::Timer& timer,
                                       std::set<uint32_t> leaving);

}  // namespace trainfs::mds
