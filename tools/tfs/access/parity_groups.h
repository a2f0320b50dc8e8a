// What a ClusterStatus says about parity groups and erasure codes. Pure.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "admin/cluster/chains.h"
#include "admin/cluster/cluster.h"
#include "admin/cluster/failure.h"
#include "trainfs/types.h"

namespace trainfs::tfs {

struct FragmentHolder {
  uint32_t fragment = 0;
  Copy copy;
};

// The members of a parity group, by ascending fragment. Empty if the group is unknown.
std::vector<FragmentHolder> fragmentHolders(const ClusterStatus& status, ChainId group);

// The number of different fragments that have a member for which `counts` is true.
uint32_t countFragments(const std::vector<FragmentHolder>& holders,
                        const std::function<bool(const Copy&)>& counts);

// Why files cannot be encoded in that pool, or in the file system if `pool` is empty: EOPNOTSUPP
// for the feature level, ERANGE for too few nodes. The MDS checks this again.
Failure checkCodeInPool(const ClusterStatus& status, ParityCode code, const std::string& pool);

}  // namespace trainfs::tfs
