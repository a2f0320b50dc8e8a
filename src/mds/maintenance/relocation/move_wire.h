// Serves the relocation calls of a session (mds.capnp) with a MoveService.
#pragma once

#include <kj/async.h>

#include "mds.capnp.h"
#include "mds/replica/net/session_access.h"
#include "trainfs/types.h"

namespace trainfs::mds {

class MoveService;

// The context type of a method of rpc::Session.
template <typename Params, typename Results>
using SessionCall = capnp::CallContext<Params, Results>;
using BeginMoveCall = SessionCall<rpc::Session::BeginMoveParams, rpc::Session::BeginMoveResults>;
using ContinueMoveCall =
    SessionCall<rpc::Session::ContinueMoveParams, rpc::Session::ContinueMoveResults>;
using CommitMoveCall = SessionCall<rpc::Session::CommitMoveParams, rpc::Session::CommitMoveResults>;
using EndMoveCall = SessionCall<rpc::Session::EndMoveParams, rpc::Session::EndMoveResults>;
using CurrentLayoutCall =
    SessionCall<rpc::Session::CurrentLayoutParams, rpc::Session::CurrentLayoutResults>;
using ExtendLayoutCall =
    SessionCall<rpc::Session::ExtendLayoutParams, rpc::Session::ExtendLayoutResults>;
using CloneFileCall = SessionCall<rpc::Session::CloneFileParams, rpc::Session::CloneFileResults>;

kj::Promise<void> serve(MoveService& moves, SessionId session, CloneFileCall call,
                        const SessionAccess* access);  // null unless the key is restricted
kj::Promise<void> serve(MoveService& moves, SessionId session, BeginMoveCall call,
                        bool isUnrestricted);
kj::Promise<void> serve(MoveService& moves, SessionId session, ContinueMoveCall call);
kj::Promise<void> serve(MoveService& moves, SessionId session, CommitMoveCall call,
                        bool isUnrestricted);
kj::Promise<void> serve(MoveService& moves, SessionId session, EndMoveCall call);
kj::Promise<void> serve(MoveService& moves, SessionId session, CurrentLayoutCall call);
kj::Promise<void> serve(MoveService& moves, SessionId session, ExtendLayoutCall call);

}  // namespace trainfs::mds
