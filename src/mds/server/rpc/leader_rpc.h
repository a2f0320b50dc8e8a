// The base of the capabilities that only the leader of an MDT serves. Used only by the MDS event
// loop.
#pragma once

#include <capnp/capability.h>

#include <utility>

#include "mds/replica/net/wire.h"
#include "mds/server/service/leadership.h"
#include "mds/state/settings/cluster_config.h"

namespace trainfs::mds {

// Refuses every call once the leader has stopped, and runs the others under Leadership::guard().
template <typename Interface>
class LeaderRpc : public Interface::Server {
 public:
  explicit LeaderRpc(LeadershipPtr leader) : leader_(std::move(leader)) {}

  capnp::Capability::Server::DispatchCallResult dispatchCall(
      uint64_t interface, uint16_t method,
      capnp::CallContext<capnp::AnyPointer, capnp::AnyPointer> call) final {
    leader_->requireServing();
    auto result = Interface::Server::dispatchCall(interface, method, call);
    result.promise = leader_->guard(kj::mv(result.promise));
    return result;
  }

 protected:
  static kj::Promise<void> reply(auto context, kj::Promise<Refusal> outcome) {
    return outcome.then([context](const Refusal& refusal) mutable {
      encodeRefusal(refusal, context.getResults());
    });
  }

  const LeadershipPtr leader_;
};

}  // namespace trainfs::mds
