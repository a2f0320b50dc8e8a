// Connects to a host by name from a kj event loop. Use this instead of kj::Network::parseAddress,
// which blocks the loop until getaddrinfo(3) returns if its promise is dropped. A numeric address
// needs no thread.
#pragma once

#include <kj/async-io.h>
#include <kj/timer.h>

#include <functional>
#include <string>
#include <vector>

#include "trainfs/base/host_port.h"
#include "trainfs/base/socket_address.h"

namespace trainfs {

// At least one address, each with the port. A lookup that takes longer than `timeout` goes on in
// the background, and a later call gets its result.
kj::Promise<std::vector<SocketAddress>> resolveServer(kj::Timer& timer, HostPort server,
                                                      kj::Duration timeout);

// Tries the addresses in order. Rejects with the last failure.
using ConnectTo = std::function<kj::Promise<kj::Own<kj::AsyncIoStream>>(const SocketAddress&)>;
kj::Promise<kj::Own<kj::AsyncIoStream>> connectToAny(std::vector<SocketAddress> addresses,
                                                     ConnectTo connectTo);

// For callers that retry: a slow name then delays the attempts at other servers only this long.
inline constexpr kj::Duration kLookUpWait = 1 * kj::SECONDS;

// `timeout` starts after the lookup.
kj::Promise<kj::Own<kj::AsyncIoStream>> connectByName(kj::Network& network, kj::Timer& timer,
                                                      HostPort server, kj::Duration timeout,
                                                      kj::Duration lookUpTimeout = kLookUpWait);

// The numeric address of the other end.
std::string peerHostOf(kj::AsyncIoStream& stream);

}  // namespace trainfs
