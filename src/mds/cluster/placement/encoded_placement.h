// Chooses the parity groups of an encoded component. Runs on the MDS event loop, through Choices.
// See docs/design/parity.md, "Groups".
#pragma once

#include <string>

#include "mds/cluster/map/cluster_map.h"
#include "mds/cluster/placement/choices.h"
#include "mds/cluster/placement/placers.h"
#include "trainfs/types.h"

namespace trainfs::mds {

// See Choices::admitCode().
Placement admitCodeIn(const OstTable& osts, ParityCode code, const std::string& pool);
// See Choices::placeEncoded(). The code must have been admitted.
Placement placeOnGroups(Placers& placers, const Component& component, ParityCode code,
                        const PlacementWish& wish);

}  // namespace trainfs::mds
