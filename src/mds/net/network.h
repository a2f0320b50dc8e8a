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
};

Network kernelNetwork(kj::AsyncIoContext& io, kj::Timer& timer);  // which outlive it

}  // namespace trainfs::mds
