// How an OST comes to be served: it registers, and gets a lease that it renews.
#pragma once

#include <memory>
#include <string>

#include "mds.capnp.h"
#include "mds/server/admission/peer.h"
#include "mds/server/rpc/endpoint.h"

namespace trainfs::mds {

// Answers an OSS. Whether its OST has a lease now.
kj::Promise<bool> registerOst(std::shared_ptr<Endpoint> endpoint, Peer peer,
                              rpc::Mds::RegisterOstParams::Reader params,
                              rpc::Mds::RegisterOstResults::Builder results);

rpc::OstAdmin::Client makeOstAdmin(LeadershipPtr leader, OstTable& osts, ClusterServices& cluster);

}  // namespace trainfs::mds
