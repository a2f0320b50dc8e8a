// What MDT0 gives to administrators and to the other MDTs to see and change the cluster's
// configuration by.
#pragma once

#include <memory>

#include "cluster_config.capnp.h"
#include "mds/service/core.h"

namespace trainfs::mds {

rpc::ConfigKeeper::Client makeConfigRpc(std::shared_ptr<Core> core);

}  // namespace trainfs::mds
