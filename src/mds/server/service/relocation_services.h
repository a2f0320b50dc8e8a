// The group of the Core's services that moves data between OSTs. Used only by the MDS event loop.
#pragma once

#include <utility>

#include "mds/maintenance/drain/drain_service.h"
#include "mds/maintenance/manager/manager_service.h"
#include "mds/maintenance/relocation/move_service.h"
#include "mds/maintenance/relocation/write_pauses.h"
#include "mds/maintenance/tiers/tier_service.h"

namespace trainfs::mds {

struct RelocationServices {
  RelocationServices(const PolicyParts& parts, auto evict, auto sizeOf)
      : pauses(parts, std::move(evict)),
        moves(parts, pauses, std::move(sizeOf)),
        drain(parts),
        manager(parts),
        tiers(parts) {}

  WritePauses pauses;
  MoveService moves;
  DrainService drain;
  ManagerService manager;
  TierService tiers;
};

}  // namespace trainfs::mds
