// The part of `tfs find -lost` for chains and groups that serve again after too many of their disks
// were replaced. Their rows look healthy, and they have intact files too, so only a read tells.
#pragma once

#include <optional>

#include "admin/cluster/cluster.h"
#include "tfs/find/find_tests.h"
#include "trainfs/types.h"

namespace trainfs::tfs {

// Reads only the objects for which mayLackObjects() holds. Nothing: it cannot tell, and has
// complained.
std::optional<bool> hasLostObject(const Candidate& file, const Layout& layout,
                                  const ClusterStatus& status);

}  // namespace trainfs::tfs
