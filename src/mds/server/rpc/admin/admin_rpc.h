// What an MDT's leader gives to tools and to trainfs-manager: see cluster_config.capnp,
// drain.capnp, keys.capnp, manager.capnp and tiers.capnp. Used only by the MDS event loop.
#pragma once

#include <capnp/capability.h>

#include "cluster_config.capnp.h"
#include "mds.capnp.h"
#include "mds/server/admission/peer.h"
#include "mds/server/service/core.h"
#include "protocol/identity.h"

namespace trainfs::mds {

class DrainService;
class ManagerService;
class RefusedKeys;

// The other MDTs use it too, to follow the configuration.
rpc::ConfigKeeper::Client makeConfigRpc(LeadershipPtr leader, OstTable& osts,
                                        ConfigService& config);
capnp::Capability::Client makeDrainService(LeadershipPtr leader, DrainService& drain);
capnp::Capability::Client makeKeyService(LeadershipPtr leader, KeyService& keys, Choices& choices,
                                         std::shared_ptr<RefusedKeys> refused);
capnp::Capability::Client makeManagerService(LeadershipPtr leader, ManagerService& manager,
                                             OstTable& osts, BucketService& buckets);
capnp::Capability::Client makeTierService(LeadershipPtr leader, TierService& tiers, OstTable& osts,
                                          Operations& operations);

using StatusCall = capnp::CallContext<rpc::Mds::StatusParams, rpc::Mds::StatusResults>;
kj::Promise<void> serveStatus(std::shared_ptr<Core> core, bool isRestricted, StatusCall call);
// `mdt` is the index of this MDT.
kj::Promise<void> runUpgradeStep(LevelService& levels, uint16_t mdt,
                                 rpc::Mds::UpgradeParams::Reader params,
                                 rpc::Mds::UpgradeResults::Builder results);
kj::Promise<void> serveChangelogPosition(std::shared_ptr<Core> core, FileSystemId identity,
                                         rpc::Mds::ChangelogPositionParams::Reader params,
                                         rpc::Mds::ChangelogPositionResults::Builder results);

}  // namespace trainfs::mds
