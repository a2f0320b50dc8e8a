// The listening sockets of an MDT.
#pragma once

#include <kj/async-io.h>

#include "trainfs/base/host_port.h"

namespace trainfs::mds {

// Listens on all addresses of the host, with the longest backlog that net.core.somaxconn allows.
// Waits for the name server if the process has not resolved the host yet. Throws if it fails.
kj::Own<kj::ConnectionReceiver> listenAt(kj::LowLevelAsyncIoProvider& io, const HostPort& at);

}  // namespace trainfs::mds
