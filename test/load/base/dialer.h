// Makes the connections of one simulated node. Each node has a loopback address of its own, because
// one address has only 424 reserved ports, and a server limits the handshakes of each address.
#pragma once

#include <kj/async-io.h>

#include <cstdint>
#include <memory>
#include <vector>

#include "auth/keyring.h"
#include "load/base/simulation.h"
#include "trainfs/base/host_port.h"
#include "trainfs/base/socket_address.h"

namespace trainfs::load {

class Dialer {
 public:
  // `keyring` is null if the cluster has no keys. `node` is from Simulation::newNode().
  Dialer(Simulation& simulation, std::shared_ptr<auth::Keyring> keyring, uint32_t node);

  // Both throw if the server is not on an IPv4 loopback address.
  kj::Promise<kj::Own<kj::AsyncIoStream>> connectToMds(SocketAddress server);
  // Repeats a handshake that the OSS has dropped, with a growing delay.
  kj::Promise<kj::Own<kj::AsyncIoStream>> connectToOss(SocketAddress server);

 private:
  kj::AutoCloseFd startConnecting(const SocketAddress& server, bool reserved) const;
  kj::Promise<kj::AutoCloseFd> dial(SocketAddress server, bool reserved);
  kj::Own<kj::AsyncIoStream> wrap(kj::AutoCloseFd socket);
  kj::Own<kj::AsyncIoStream> wrapMetered(kj::AutoCloseFd socket);

  Simulation& simulation_;
  std::shared_ptr<auth::Keyring> keyring_;
  uint32_t source_;  // IPv4 address, in host order
};

// Throws if the host is not numeric.
SocketAddress addressOf(const HostPort& server);

}  // namespace trainfs::load
