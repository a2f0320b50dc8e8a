// The outcome of a sync that several callers share. Belongs to one reactor.
#pragma once

#include "oss/loop/reactor.h"
#include "trainfs/result.h"

namespace trainfs::oss {

struct SyncRound {
  explicit SyncRound(Reactor& reactor) : done(reactor) {}
  Event done;
  Status status = Done{};
};

}  // namespace trainfs::oss
