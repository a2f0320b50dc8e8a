// What the leader of MDT0 knows about the I/O of the mounts. Owned by the MDS event loop.
#pragma once

#include <kj/time.h>

#include <cstdint>

#include "mds/server/activity/activity_table.h"
#include "mds/server/activity/limit_shares.h"
#include "mds/server/activity/loss_table.h"

namespace trainfs::mds {

struct ActivityState {
  ActivityState(kj::TimePoint now, uint64_t epoch, ActivityTable::IsLive isLive)
      : start(now), table(epoch, std::move(isLive)) {}

  const kj::TimePoint start;
  ActivityTable table;
  LimitShares shares;
  LossTable losses;
  uint64_t rulesVersion = 0;  // of the configuration from which `shares` has its rules
};

}  // namespace trainfs::mds
