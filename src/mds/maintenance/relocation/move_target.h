// Checks and places the layout to which a file is to be moved.
#pragma once

#include <string>

#include "mds/cluster/placement/choices.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/settings/cluster_config.h"

namespace trainfs::mds {

// Adapts the requested layout to the file, and checks it against the cluster.
Refusal admitTarget(Layout& target, const Node& file, const Choices& choices, const OstTable& osts);

// Gives chains to the components that the file reaches into. With `recheck`, the chains that they
// have already are checked too. EAGAIN: placement is not possible yet.
Refusal placeTarget(Layout& target, const Attributes& file, PlacementWish wish, bool recheck,
                    Choices& choices);

}  // namespace trainfs::mds
