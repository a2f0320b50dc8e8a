// How a server reaches others: by the kernel's network, or inside a simulation.
#pragma once

#include <kj/async-io.h>
#include <kj/timer.h>

#include <functional>
#include <string>

namespace trainfs::mds {

struct Network {
  kj::Timer& timer;
  // To HOST[:PORT]. The other server has to take this one for one of root's (Peer::isRoot()).
  std::function<kj::Promise<kj::Own<kj::AsyncIoStream>>(std::string address)> connect;
  // Resolves when `connect` to that address would not have to wait for a name server.
  std::function<kj::Promise<void>(const std::string& address)> lookUp = [](const std::string&) {
    return kj::Promise<void>(kj::READY_NOW);
  };
  // Resolves when the event loop has run everything that is ready. With the kernel's network, the
  // loop has then also polled its sockets and timers once.
  std::function<kj::Promise<void>()> yield = [] { return kj::evalLast([] {}); };
};

Network kernelNetwork(kj::AsyncIoContext& io, kj::Timer& timer);  // which outlive it

}  // namespace trainfs::mds
