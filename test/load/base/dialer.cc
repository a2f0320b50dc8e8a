#include "load/base/dialer.h"

#include <kj/async-unix.h>
#include <kj/debug.h>
#include <netinet/in.h>
#include <netinet/tcp.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <string>
#include <utility>

#include "auth/handshake.h"
#include "auth/rpc_stream.h"
#include "trainfs/base/jitter.h"

namespace trainfs::load {

namespace {

using Observer = kj::UnixEventPort::FdObserver;
using HandshakeStep = auth::Handshake::Step;

constexpr uint32_t kFirstSource = 0x7f010001;  // 127.1.0.1
constexpr uint16_t kFirstReservedPort = 600, kReservedPorts = 1024 - kFirstReservedPort;
constexpr auto kFirstHandshakeDelay = 50 * kj::MILLISECONDS, kHandshakeDelayMax = 2 * kj::SECONDS;

bool isIpv4Loopback(const SocketAddress& address) {
  if (address.storage.ss_family != AF_INET) return false;
  const auto* inet = reinterpret_cast<const sockaddr_in*>(address.get());
  return ntohl(inet->sin_addr.s_addr) >> IN_CLASSA_NSHIFT == IN_LOOPBACKNET;
}

kj::AutoCloseFd openTcpSocket() {
  int number = -1;
  KJ_SYSCALL(number = socket(AF_INET, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  kj::AutoCloseFd owned(number);
  const int yes = 1;
  KJ_SYSCALL(setsockopt(number, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes));
  KJ_SYSCALL(setsockopt(number, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof yes));
  KJ_SYSCALL(setsockopt(number, IPPROTO_IP, IP_BIND_ADDRESS_NO_PORT, &yes, sizeof yes));
  return owned;
}

kj::Promise<HandshakeStep> completeHandshake(kj::UnixEventPort& events, int socket,
                                             auth::Handshake& handshake) {
  Observer observer(events, socket, Observer::OBSERVE_READ_WRITE);
  for (;;) {
    const HandshakeStep step = handshake.step();
    if (step == HandshakeStep::kWantRead)
      co_await observer.whenBecomesReadable();
    else if (step == HandshakeStep::kWantWrite)
      co_await observer.whenBecomesWritable();
    else
      co_return step;
  }
}

}  // namespace

SocketAddress addressOf(const HostPort& server) {
  const auto address = numericAddress(server.host, server.port);
  if (!address) failJob("the address of a server is not numeric: " + server.host);
  return *address;
}

Dialer::Dialer(Simulation& simulation, std::shared_ptr<auth::Keyring> keyring, uint32_t node)
    : simulation_(simulation), keyring_(std::move(keyring)), source_(kFirstSource + node) {}

kj::AutoCloseFd Dialer::startConnecting(const SocketAddress& server, bool reserved) const {
  if (!isIpv4Loopback(server))
    failJob("simulated nodes reach only servers on 127.0.0.0/8; run the servers on this machine");
  sockaddr_in from{.sin_family = AF_INET, .sin_addr = {htonl(source_)}};
  for (uint32_t attempt = 0; attempt < kReservedPorts; ++attempt) {
    auto socket = openTcpSocket();
    if (reserved)
      from.sin_port = htons(kFirstReservedPort + ((source_ + attempt) % kReservedPorts));
    const bool isBound = bind(socket, reinterpret_cast<const sockaddr*>(&from), sizeof from) == 0;
    if (!isBound && errno == EADDRINUSE) continue;
    if (!isBound) failJob(std::string("bind(): ") + std::strerror(errno));
    if (connect(socket, server.get(), server.bytes) == 0 || errno == EINPROGRESS) return socket;
    // This port already has a connection to that server.
    if (errno != EADDRNOTAVAIL) KJ_FAIL_SYSCALL("connect()", errno);
  }
  failJob("a simulated node has no free source port");
}

kj::Promise<kj::AutoCloseFd> Dialer::dial(SocketAddress server, bool reserved) {
  auto socket = startConnecting(server, reserved);
  {
    Observer observer(simulation_.io.unixEventPort, socket, Observer::OBSERVE_WRITE);
    co_await observer.whenBecomesWritable();
  }
  int error = 0;
  socklen_t bytes = sizeof error;
  KJ_SYSCALL(getsockopt(socket, SOL_SOCKET, SO_ERROR, &error, &bytes));
  if (error != 0) KJ_FAIL_SYSCALL("connect()", error);
  co_return kj::mv(socket);
}

kj::Own<kj::AsyncIoStream> Dialer::wrap(kj::AutoCloseFd socket) {
  using Io = kj::LowLevelAsyncIoProvider;
  return simulation_.io.lowLevelProvider->wrapSocketFd(kj::mv(socket),
                                                       Io::ALREADY_CLOEXEC | Io::ALREADY_NONBLOCK);
}

kj::Own<kj::AsyncIoStream> Dialer::wrapMetered(kj::AutoCloseFd socket) {
  using Io = kj::LowLevelAsyncIoProvider;
  auto stream = simulation_.io.lowLevelProvider->wrapSocketFd(socket.get(), Io::ALREADY_NONBLOCK);
  return stream.attach(kj::heap<TrafficMeter::Socket>(simulation_.fromMds, kj::mv(socket)));
}

kj::Promise<kj::Own<kj::AsyncIoStream>> Dialer::connectToMds(SocketAddress server) {
  auto stream = co_await auth::connectRpc(simulation_.io, keyring_, [this, server](bool withKey) {
    return dial(server, !withKey).then([this](kj::AutoCloseFd fd) {
      return wrapMetered(kj::mv(fd));
    });
  });
  if (keyring_) ++simulation_.results.handshakes;
  co_return kj::mv(stream);
}

kj::Promise<kj::Own<kj::AsyncIoStream>> Dialer::connectToOss(SocketAddress server) {
  for (auto delay = kFirstHandshakeDelay;; delay = std::min(2 * delay, kHandshakeDelayMax)) {
    auto socket = co_await dial(server, /*reserved=*/false);
    if (!keyring_) co_return wrap(kj::mv(socket));
    auth::Handshake handshake(socket, keyring_, {.service = auth::Service::kBulk});
    const auto step = co_await completeHandshake(simulation_.io.unixEventPort, socket, handshake);
    if (step == HandshakeStep::kDone) {
      ++simulation_.results.handshakes;
      auto tls = handshake.take().tls;
      auto stream = wrap(kj::mv(socket));
      co_return tls ? auth::wrapTls(kj::mv(stream), std::move(tls)) : kj::mv(stream);
    }
    if (step != HandshakeStep::kFailed) failJob("handshake with the OSS: " + handshake.error());
    co_await simulation_.timer.afterDelay(randomDelay(delay / 2, delay));
  }
}

}  // namespace trainfs::load
