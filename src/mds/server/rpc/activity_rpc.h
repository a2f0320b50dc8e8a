// The RPC edge of Session.reportActivity and Mds.activity; see activity.capnp.
#pragma once

#include <capnp/capability.h>

#include <memory>

#include "mds.capnp.h"
#include "mds/server/admission/peer.h"

namespace trainfs::mds {

struct ActivityState;
class Core;
class Leadership;
class OstTable;
struct Session;

inline int64_t millisecondsOf(Time time) {
  return (time.seconds * 1000) + (time.nanoseconds / 1'000'000);
}

void takeActivityReport(Leadership& leader, ActivityState& state, const OstTable& osts,
                        const Session& session, capnp::AnyPointer::Reader report,
                        capnp::AnyPointer::Builder reply);

kj::Promise<void> answerActivityQuery(
    std::shared_ptr<Core> core, Peer peer,
    capnp::CallContext<rpc::Mds::ActivityParams, rpc::Mds::ActivityResults> context);

}  // namespace trainfs::mds
