// Opens or resumes the session of a peer, with only those claims that its key allows.
#pragma once

#include <kj/async.h>

#include <memory>

#include "mds.capnp.h"
#include "mds/server/admission/peer.h"
#include "mds/server/service/core.h"

namespace trainfs::mds {

// The peer has passed refusalOfSession(), and the request is within the limits.
kj::Promise<OpenedSession> openOrResume(std::shared_ptr<Core> core, Peer peer,
                                        rpc::SessionRequest::Reader request);

}  // namespace trainfs::mds
