// The operator's commands about replication that do not change a chain. See OstAdmin in oss.capnp
// and ConfigKeeper in cluster_config.capnp. MDT0 only. Runs on the MDS event loop.
#pragma once

#include <kj/async.h>
#include <kj/timer.h>

#include <cstdint>
#include <string>
#include <vector>

#include "mds/cluster/map/cluster_map.h"
#include "mds/cluster/services/config_service.h"

namespace trainfs::mds {

// EOPNOTSUPP below that level. `what` is the subject of the message.
Refusal checkFeatureLevel(const OstTable& osts, FeatureLevel needed, const std::string& what);

kj::Promise<Refusal> changePoolCopies(const OstTable& osts, ConfigService& config, std::string pool,
                                      uint8_t copies);
kj::Promise<Refusal> changeMaintenance(const OstTable& osts, ConfigService& config, uint32_t ost,
                                       bool on);
// No indexes: all OSTs that are up.
kj::Promise<Refusal> startScrubs(OstTable& osts, kj::Timer& timer, std::vector<uint32_t> indexes);

}  // namespace trainfs::mds
