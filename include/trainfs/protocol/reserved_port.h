// Connections from a port below 1024, by which an MDS knows root's tools: see Peer::isRoot().
#pragma once

#include <kj/async-io.h>

#include <vector>

#include "trainfs/base/socket_address.h"

namespace trainfs {

// Connects to the first of the addresses that accepts. Rejects, and says what to do, if the process
// may not bind a reserved port or none is free.
kj::Promise<kj::Own<kj::AsyncIoStream>> connectFromReservedPort(kj::AsyncIoContext& io,
                                                                std::vector<SocketAddress> to);

// Whether this process has the right to bind a reserved port.
bool mayBindReservedPort();

}  // namespace trainfs
