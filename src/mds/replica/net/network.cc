#include "mds/replica/net/network.h"

#include <fcntl.h>
#include <kj/debug.h>

#include "auth/rpc_stream.h"
#include "trainfs/base/host_port.h"
#include "trainfs/protocol/connect.h"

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

Network kernelNetwork(kj::AsyncIoContext& io, kj::Timer& timer,
                      std::shared_ptr<auth::Keyring> keyring) {
  auto connect = [&io, &timer, keyring = std::move(keyring)](std::string address) {
    return resolvePeer(timer, std::move(address), kLookUpWait)
        .then([&io, keyring](std::vector<SocketAddress> addresses) {
          return auth::connectRpc(io, keyring, std::move(addresses), auth::PlainPort::kReserved);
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
  auto adopt = [&io](int socket) {
    int copy = -1;
    KJ_SYSCALL(copy = fcntl(socket, F_DUPFD_CLOEXEC, 0));
    return io.lowLevelProvider->wrapSocketFd(kj::AutoCloseFd(copy),
                                             kj::LowLevelAsyncIoProvider::ALREADY_CLOEXEC);
  };
  return {.timer = timer, .connect = connect, .lookUp = lookUp, .yield = yield, .adopt = adopt};
}

}  // namespace trainfs::mds
