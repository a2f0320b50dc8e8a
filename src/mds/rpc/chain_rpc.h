// ChainKeeper (oss.capnp): how the other MDTs get the chain table from MDT0.
#pragma once

#include <memory>

#include "mds/service/core.h"
#include "oss.capnp.h"

namespace trainfs::mds {

rpc::ChainKeeper::Client makeChainKeeper(std::shared_ptr<Core> core);

}  // namespace trainfs::mds
