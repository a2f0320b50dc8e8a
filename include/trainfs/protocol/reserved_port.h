// Connections from a port below 1024, by which an MDS knows root's tools: see Peer::isRoot().
#pragma once

#include <kj/async-io.h>

namespace trainfs {

// From another port if this process may not have such a one, or none is free.
kj::Promise<kj::Own<kj::AsyncIoStream>> connectFromReservedPort(kj::AsyncIoContext& io,
                                                                kj::Own<kj::NetworkAddress> to);

}  // namespace trainfs
