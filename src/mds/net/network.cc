#include "mds/net/network.h"

#include <kj/debug.h>

#include "trainfs/base/host_port.h"
#include "trainfs/protocol/connect.h"
#include "trainfs/protocol/reserved_port.h"

namespace trainfs::mds {
namespace {

constexpr kj::Duration kLookUpMax = 20 * kj::SECONDS;

kj::Promise<std::vector<SocketAddress>> resolvePeer(kj::Timer& timer, std::string address,
                                                    kj::Duration timeout) {
  HostPort at;
  KJ_REQUIRE(parseHostPort(address, kDefaultMdsPort, at), "the address is not HOST[:PORT]",
             address);
  co_return co_await resolveServer(timer, at, timeout);
}

}  // namespace

Network kernelNetwork(kj::AsyncIoContext& io, kj::Timer& timer) {
  auto connect = [&io, &timer](std::string address) {
    return resolvePeer(timer, std::move(address), kLookUpWait)
        .then([&io](std::vector<SocketAddress> addresses) {
          return connectFromReservedPort(io, std::move(addresses));
        });
  };
  auto lookUp = [&timer](const std::string& address) {
    return resolvePeer(timer, address, kLookUpMax).ignoreResult();
  };
  // A timer that is due fires after the next epoll_wait.
  auto yield = [&io] {
    return io.provider->getTimer().afterDelay(0 * kj::SECONDS).then([] {
      return kj::evalLast([] {});
    });
  };
  return {.timer = timer, .connect = connect, .lookUp = lookUp, .yield = yield};
}

}  // namespace trainfs::mds
