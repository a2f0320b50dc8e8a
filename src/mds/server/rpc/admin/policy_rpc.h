// The capabilities that an MDT's leader gives to tools and to trainfs-manager: see drain.capnp,
// keys.capnp, manager.capnp and tiers.capnp.
#pragma once

#include <capnp/capability.h>

#include "mds/server/service/leadership.h"

namespace trainfs::mds {

class Choices;
class DrainService;
class KeyService;
class ManagerService;
class Operations;
class OstTable;
class TierService;

capnp::Capability::Client makeDrainService(LeadershipPtr leader, DrainService& drain);
capnp::Capability::Client makeKeyService(LeadershipPtr leader, KeyService& keys, Choices& choices);
capnp::Capability::Client makeManagerService(LeadershipPtr leader, ManagerService& manager,
                                             OstTable& osts);
capnp::Capability::Client makeTierService(LeadershipPtr leader, TierService& tiers, OstTable& osts,
                                          Operations& operations);

}  // namespace trainfs::mds
