// What MDT0 gives to administrators and to the other MDTs to see and change the cluster's
// configuration by.
#pragma once

#include "cluster_config.capnp.h"
#include "mds/cluster/services/config_service.h"
#include "mds/server/service/leadership.h"

namespace trainfs::mds {

rpc::ConfigKeeper::Client makeConfigRpc(LeadershipPtr leader, OstTable& osts,
                                        ConfigService& config);

}  // namespace trainfs::mds
