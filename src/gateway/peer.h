// Asks the kernel about the other end of a TCP connection. Thread-safe.
#pragma once

#include <cstdint>
#include <optional>

#include "trainfs/base/socket_address.h"

namespace trainfs::gateway {

SocketAddress ownAddress(int socket);
std::optional<SocketAddress> peerAddress(int socket);  // nothing after a reset
uint16_t portOf(const SocketAddress& address);

// The user that owns the other socket, or nothing if that is on another host or in another network
// namespace. Throws RemoteError if it may be on this node, but its owner is not certain.
std::optional<uint32_t> localPeerUid(int socket);

}  // namespace trainfs::gateway
