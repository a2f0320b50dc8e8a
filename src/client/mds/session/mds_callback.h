// Serves the calls that the MDS makes to the client on one connection, such as recalls, by passing
// them to MdsEvents. Belongs to the MDS thread.
#pragma once

#include "client/mds/mds_call.h"
#include "client/mds/session/map_feed.h"

namespace trainfs::client {

// The parts of a session that those calls use. They outlive its connections.
struct CallbackTargets {
  uint16_t mdt;
  const MdsClientOptions& options;
  MdsEvents& events;
  MdsInbox& inbox;
  HeldLeases& leases;
  MapFeed& maps;
};

rpc::ClientCallback::Client makeMdsCallback(CallbackTargets targets, MdsConnection& connection);

}  // namespace trainfs::client
