// The `upgrade` call of tfs: one step towards a feature level. Runs on the MDS event loop.
#pragma once

#include <kj/async.h>

#include <memory>

#include "mds.capnp.h"
#include "mds/server/service/core.h"

namespace trainfs::mds {

kj::Promise<void> runUpgradeStep(std::shared_ptr<Core> core, rpc::Mds::UpgradeParams::Reader params,
                                 rpc::Mds::UpgradeResults::Builder results);

}  // namespace trainfs::mds
