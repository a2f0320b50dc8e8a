#include "trainfs/protocol/reserved_port.h"

#include <kj/async-unix.h>
#include <kj/debug.h>
#include <kj/io.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <unistd.h>

#include <atomic>
#include <cerrno>
#include <utility>

#include "trainfs/protocol/connect.h"

namespace trainfs {

namespace {

constexpr uint16_t kFirstPort = 600, kPorts = 1024 - kFirstPort;  // as bindresvport(3)

// SO_REUSEADDR lets connections to different servers share a port, and lets a new connection take
// a port that is in TIME_WAIT. Without it, a few hundred tfs commands in a minute use up all ports.
kj::AutoCloseFd openSocket(int family) {
  int fd, yes = 1;
  KJ_SYSCALL(fd = socket(family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  kj::AutoCloseFd owned(fd);
  KJ_SYSCALL(setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes));
  KJ_SYSCALL(setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof yes));
  return owned;
}

// Returns 0 or an errno.
int bindToPort(int fd, int family, uint16_t port) {
  SocketAddress from;
  from.storage.ss_family = static_cast<sa_family_t>(family);
  from.bytes = family == AF_INET6 ? sizeof(sockaddr_in6) : sizeof(sockaddr_in);
  from.setPort(port);
  return bind(fd, from.get(), from.bytes) == 0 ? 0 : errno;
}

// A socket whose connection is in progress.
kj::AutoCloseFd startConnecting(const SocketAddress& to) {
  static std::atomic<uint32_t> next{static_cast<uint32_t>(getpid())};
  const int family = to.storage.ss_family;
  const uint32_t first = next++;
  bool bound = false;
  for (uint32_t i = 0; i < kPorts; ++i) {
    auto fd = openSocket(family);
    int error = bindToPort(fd, family, static_cast<uint16_t>(kFirstPort + (first + i) % kPorts));
    if (error == EADDRINUSE) continue;
    KJ_REQUIRE(error != EACCES && error != EPERM,
               "this process may not use a port below 1024, by which an MDS recognizes servers and "
               "administrators; run it with the capability CAP_NET_BIND_SERVICE");
    if (error != 0) KJ_FAIL_SYSCALL("bind()", error);
    if (connect(fd, to.get(), to.bytes) == 0 || errno == EINPROGRESS) return fd;
    // This port already has a connection to that server.
    if (errno != EADDRNOTAVAIL) KJ_FAIL_SYSCALL("connect()", errno);
    bound = true;
  }
  KJ_REQUIRE(!bound,
             "no port from 600 to 1023 can connect to that address; check that this node "
             "has an address of that family, and see what uses the ports with ss -tanp");
  KJ_FAIL_REQUIRE("all ports from 600 to 1023 are in use; see what uses them with ss -tanp");
}

kj::Promise<kj::Own<kj::AsyncIoStream>> connectReserved(kj::AsyncIoContext& io, SocketAddress to) {
  auto fd = startConnecting(to);
  {
    using Observer = kj::UnixEventPort::FdObserver;
    Observer observer(io.unixEventPort, fd, Observer::OBSERVE_WRITE);
    co_await observer.whenBecomesWritable();
  }
  int error = 0;
  socklen_t bytes = sizeof error;
  KJ_SYSCALL(getsockopt(fd, SOL_SOCKET, SO_ERROR, &error, &bytes));
  if (error != 0) KJ_FAIL_SYSCALL("connect()", error);
  using Io = kj::LowLevelAsyncIoProvider;
  co_return io.lowLevelProvider->wrapSocketFd(kj::mv(fd),
                                              Io::ALREADY_CLOEXEC | Io::ALREADY_NONBLOCK);
}

}  // namespace

kj::Promise<kj::Own<kj::AsyncIoStream>> connectFromReservedPort(kj::AsyncIoContext& io,
                                                                std::vector<SocketAddress> to) {
  return connectToAny(std::move(to),
                      [&io](const SocketAddress& address) { return connectReserved(io, address); });
}

bool mayBindReservedPort() {
  int error = bindToPort(openSocket(AF_INET), AF_INET, kFirstPort + kPorts - 1);
  return error != EACCES && error != EPERM;
}

}  // namespace trainfs
