// The requests of root to the leader of MDT0 about OSTs and chains. Each call waits for as long as
// the leader responds.
#pragma once

#include <cstdint>
#include <vector>

#include "admin/cluster/failure.h"
#include "admin/cluster/mounts.h"
#include "trainfs/protocol/chain.h"

namespace trainfs::tfs {

Failure declareOstLost(const Mount& mount, uint32_t index);
Failure declareOstFound(const Mount& mount, uint32_t index);
Failure setOstMaintenance(const Mount& mount, uint32_t index, bool on);

// No OSTs: all that are up.
Failure startScrub(const Mount& mount, const std::vector<uint32_t>& osts);

struct ForcedHead {
  ChainId chain;
  uint32_t ost = 0;
};
// Returns one answer for each chain.
std::vector<Failure> forceChains(const Mount& mount, const std::vector<ForcedHead>& heads);

}  // namespace trainfs::tfs
