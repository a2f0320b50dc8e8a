// Who may call which method of an MDS, and which calls go to the audit log.
#pragma once

#include <capnp/capability.h>
#include <capnp/schema.h>

#include <cstdint>
#include <optional>
#include <string>

#include "mds/base/statistics.h"
#include "mds/server/admission/peer.h"

namespace trainfs::mds {

using AnyCall = capnp::CallContext<capnp::AnyPointer, capnp::AnyPointer>;

// For a method of rpc::Mds, by its ordinal. Empty: the peer may call it, or no such method exists.
// Otherwise the refusal has been audited, and the promise completes the call.
std::optional<kj::Promise<void>> refuseUnlessAllowed(const Peer& peer, uint16_t method,
                                                     AnyCall call, Statistics& statistics);

// For a method of rpc::Mds. True: only the leader that the peer expects may run it, and only under
// Leadership::guard(). The other methods check for themselves what they need.
bool runsOnLeader(uint16_t method);

struct AuditedCall {
  std::string action, arguments;
};
// For a method of rpc::Mds. Empty: it is no administrative command.
std::optional<AuditedCall> describeCommand(uint16_t method, AnyCall call);

// Call it when such a command has finished. If it has returned an error, that is audited too.
void auditFailure(const auth::Actor& actor, uint16_t method, AnyCall call);

// Audits the commands that are called on an administrative capability. A server key may only follow
// the configuration through it. The statistics must outlive the capability.
capnp::Capability::Client guardCapability(capnp::Capability::Client inner,
                                          capnp::InterfaceSchema schema, Peer peer,
                                          Statistics& statistics);

}  // namespace trainfs::mds
