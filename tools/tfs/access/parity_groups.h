// What a ClusterStatus says about parity groups and erasure codes. Pure.
#pragma once

#include <string>
#include <vector>

#include "admin/cluster/chains.h"
#include "admin/cluster/cluster.h"
#include "admin/cluster/failure.h"
#include "trainfs/types.h"

namespace trainfs::tfs {

// The members of a parity group, by ascending fragment. Empty if the group is unknown.
std::vector<Copy> fragmentHolders(const ClusterStatus& status, ChainId group);

// Why files cannot be encoded in that pool, or in the file system if `pool` is empty: EOPNOTSUPP
// for the feature level, ERANGE for too few nodes. The MDS checks this again.
Failure checkCodeInPool(const ClusterStatus& status, ParityCode code, const std::string& pool);

}  // namespace trainfs::tfs
