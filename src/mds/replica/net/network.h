// How a server reaches others: by the kernel's network, or inside a simulation.
#pragma once

#include <kj/async-io.h>
#include <kj/timer.h>

#include <functional>
#include <memory>
#include <string>

namespace trainfs::auth {
class Keyring;
}

namespace trainfs::mds {

struct Network {
  kj::Timer& timer;
  // To HOST[:PORT]. With this server's key, or else from a reserved port.
  std::function<kj::Promise<kj::Own<kj::AsyncIoStream>>(std::string address)> connect;
  // Resolves when `connect` to that address would not have to wait for a name server.
  std::function<kj::Promise<void>(const std::string& address)> lookUp = [](const std::string&) {
    return kj::Promise<void>(kj::READY_NOW);
  };
  // Resolves when the event loop has run everything that is ready. With the kernel's network, the
  // loop has then also polled its sockets and timers once.
  std::function<kj::Promise<void>()> yield = [] { return kj::evalLast([] {}); };
  // A stream on a copy of the descriptor. Needed only by a server that has a key.
  std::function<kj::Own<kj::AsyncIoStream>(int socket)> adopt = {};
};

// `io` and `timer` outlive it.
Network kernelNetwork(kj::AsyncIoContext& io, kj::Timer& timer,
                      std::shared_ptr<auth::Keyring> keyring = {});

}  // namespace trainfs::mds
