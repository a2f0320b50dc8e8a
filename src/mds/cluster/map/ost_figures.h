// What OSTs have counted, asked of their servers. On the MDS event loop.
#pragma once

#include <kj/timer.h>

#include <string>
#include <vector>

#include "mds/cluster/map/cluster_map.h"

namespace trainfs::mds {

// In the order of the indexes. error: see OstStatistics in mds.capnp.
struct OstFigures {
  int error = 0;
  std::string text;
};
kj::Promise<std::vector<OstFigures>> figuresOf(OstTable& osts, kj::Timer& timer,
                                               std::vector<uint32_t> indexes);

}  // namespace trainfs::mds
