// Chooses the layout that a shared file gets before it is written.
#pragma once

#include "mds/cluster/placement/choices.h"
#include "mds/state/namespace/namespace.h"
#include "mds/state/settings/cluster_config.h"

namespace trainfs::mds {

// The file keeps its copies. With `sameChains`, it stays on its chains if they take new objects; no
// space is checked or promised then. EAGAIN: placement is not possible yet. An encoded file gets
// its former shape on new chains.
Refusal placeUnshared(Layout& target, const Node& file, bool sameChains, Choices& choices,
                      const OstTable& osts);

// The objects of both layouts hold the same ranges of the file, on the same chains.
bool hasSameStripes(const Layout& source, const Layout& target);

}  // namespace trainfs::mds
