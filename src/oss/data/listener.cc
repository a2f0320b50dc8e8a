#include "oss/data/listener.h"

#include <arpa/inet.h>
#include <fcntl.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <cerrno>
#include <cstring>
#include <memory>
#include <stdexcept>
#include <string_view>
#include <thread>

#include "oss/data/data_worker.h"
#include "trainfs/base/logging.h"
#include "trainfs/base/socket_address.h"

namespace trainfs::oss {

namespace {

constexpr int kBacklog = 65535;  // the kernel limits it to net.core.somaxconn
// Detects a node that has gone within a minute. With data in flight, Connection's timeouts do.
constexpr int kKeepIdleSeconds = 30, kKeepIntervalSeconds = 10, kKeepCount = 3;
// A connection that has been idle for less time is in use, and does not make room for a new one.
constexpr std::chrono::seconds kIdleLeast{1};
constexpr std::chrono::milliseconds kAcceptPause{10};

PeerName peerName(int socket) {
  sockaddr_storage address{};
  socklen_t bytes = sizeof address;
  char host[NI_MAXHOST], port[NI_MAXSERV];
  if (getpeername(socket, reinterpret_cast<sockaddr*>(&address), &bytes) != 0 ||
      getnameinfo(reinterpret_cast<sockaddr*>(&address), bytes, host, sizeof host, port,
                  sizeof port, NI_NUMERICHOST | NI_NUMERICSERV) != 0)
    return {};
  constexpr std::string_view kMapped = "::ffff:";  // IPv4, on a socket that does both
  std::string_view name(host);
  if (name.starts_with(kMapped)) name.remove_prefix(kMapped.size());
  return {std::string(name), "client " + std::string(name) + " port " + port};
}

void tune(int socket) {
  auto set = [&](int level, int option, int value) {
    setsockopt(socket, level, option, &value, sizeof value);
  };
  set(IPPROTO_TCP, TCP_NODELAY, 1);
  set(SOL_SOCKET, SO_KEEPALIVE, 1);
  set(IPPROTO_TCP, TCP_KEEPIDLE, kKeepIdleSeconds);
  set(IPPROTO_TCP, TCP_KEEPINTVL, kKeepIntervalSeconds);
  set(IPPROTO_TCP, TCP_KEEPCNT, kKeepCount);
}

// A descriptor, or -errno.
int tryToListen(const SocketAddress& place) {
  int fd = socket(place.storage.ss_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
  if (fd < 0) return -errno;
  int yes = 1, no = 0;
  setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes);
  // "::" takes IPv4, too, whatever /proc/sys/net/ipv6/bindv6only says.
  if (place.storage.ss_family == AF_INET6)
    setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &no, sizeof no);
  if (bind(fd, place.get(), place.bytes) == 0 && listen(fd, kBacklog) == 0) return fd;
  int error = errno;
  close(fd);
  return -error;
}

// The kernel releases the sockets in a process's io_uring some time after the process has ended.
constexpr std::chrono::seconds kPredecessorMax{5};

int listenAt(const SocketAddress& place) {
  const auto latest = std::chrono::steady_clock::now() + kPredecessorMax;
  for (;;) {
    int fd = tryToListen(place);
    if (fd != -EADDRINUSE || std::chrono::steady_clock::now() >= latest) return fd;
    std::this_thread::sleep_for(std::chrono::milliseconds(5));
  }
}

}  // namespace

Listener listenOn(const std::string& host, uint16_t port) {
  auto fail = [&](const std::string& why) {
    throw std::runtime_error("cannot listen on " + host + " port " + std::to_string(port) + ": " +
                             why);
  };
  bool any = host.empty() || host == "*";
  int fd = -EAFNOSUPPORT;
  // "::" fails on a kernel without IPv6.
  for (const char* each : {any ? "::" : host.c_str(), any ? "0.0.0.0" : nullptr}) {
    if (each == nullptr || (fd != -EAFNOSUPPORT && fd != -EADDRNOTAVAIL)) break;
    const auto address = numericAddress(each, port);
    if (!address) fail("the address is not numeric");
    fd = listenAt(*address);
  }
  if (fd < 0) fail(std::strerror(-fd));
  sockaddr_storage bound{};
  socklen_t bytes = sizeof bound;
  getsockname(fd, reinterpret_cast<sockaddr*>(&bound), &bytes);
  // The port is at the same place for IPv4 and IPv6.
  return {fd, ntohs(reinterpret_cast<sockaddr_in*>(&bound)->sin_port)};
}

Acceptor::Acceptor(DataWorker& worker, int socket, uint32_t connectionsMax, uint32_t workers)
    : worker_(worker), socket_(socket), connectionsMax_(connectionsMax), workers_(workers) {}

Task<> Acceptor::run() {
  while (!stopping_) {
    if (!spare_) spare_ = Descriptor(fcntl(*socket_, F_DUPFD_CLOEXEC, 0));
    co_await worker_.reactor().poll(*socket_, POLLIN);
    if (stopping_ || acceptSome()) continue;
    co_await sleepFor(worker_.reactor(), kAcceptPause);
  }
}

void Acceptor::stop() {
  stopping_ = true;
  shutdown(*socket_, SHUT_RDWR);
}

// False: pause before the next attempt.
bool Acceptor::acceptSome() {
  for (int i = 0; i < kAcceptsPerTurn; ++i) {
    int socket = accept4(*socket_, nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK);
    int error = socket < 0 ? errno : 0;
    if (error == EAGAIN) break;
    if (error == EINTR || error == ECONNABORTED) continue;
    if (error == EMFILE || error == ENFILE) {
      // accept(2) fails like this even if no connection is pending. Only the poll has shown one.
      if (i > 0) break;
      return !worker_.connections().closeLongestIdle(kIdleLeast) && refuseWithSpare();
    }
    if (error != 0) {
      if (mayReport()) spdlog::error("cannot accept a connection: {}", std::strerror(error));
      return false;
    }
    authenticate(Descriptor(socket));
  }
  return true;
}

// A connection counts for the limit only after its handshake.
void Acceptor::authenticate(Descriptor socket) {
  tune(*socket);
  const PeerName peer = peerName(*socket);
  worker_.authenticator().enter(auth::Service::kBulk, std::move(socket), peer.host,
                                [this, peer](Descriptor passed, auth::Secured secured) {
                                  auto stream = std::make_shared<Stream>(worker_.reactor(),
                                                                         std::move(passed));
                                  stream->secure(std::move(secured));
                                  admit(std::move(stream), peer);
                                });
}

void Acceptor::admit(std::shared_ptr<Stream> stream, const PeerName& peer) {
  if (!makeRoom())
    return refuse(*stream, peer,
                  fmt::format("this worker has {} connections and none is idle; raise "
                              "--max-connections or, if it is not set, the limit on open files "
                              "(LimitNOFILE)",
                              worker_.connections().size()));
  worker_.connections().add(std::make_unique<Connection>(worker_, std::move(stream), peer));
}

// Without this the client would wait in the backlog and not learn why.
bool Acceptor::refuseWithSpare() {
  spare_ = Descriptor();
  int socket = accept4(*socket_, nullptr, nullptr, SOCK_CLOEXEC | SOCK_NONBLOCK);
  constexpr const char* kReason =
      "the OSS is out of file descriptors; raise its limit on open files (LimitNOFILE)";
  if (socket >= 0) {
    Stream stream(worker_.reactor(), Descriptor(socket));
    refuse(stream, peerName(socket), kReason);
  } else if (mayReport()) {
    spdlog::error("cannot accept a connection: {}", kReason);
  }
  return socket >= 0;
}

// A closed connection is in the table until a later turn, so the table may exceed the limit by one
// turn's connections.
bool Acceptor::makeRoom() {
  size_t connections = worker_.connections().size();
  if (connections < connectionsMax_) return true;
  return connections < connectionsMax_ + kAcceptsPerTurn &&
         worker_.connections().closeLongestIdle(kIdleLeast);
}

void Acceptor::refuse(Stream& stream, const PeerName& peer, const std::string& reason) {
  WorkerStatistics& statistics = worker_.statistics();
  statistics.noteRefusal();
  if (mayReport())
    spdlog::warn("{}: connection refused ({} so far): {}", peer.text, statistics.refused.value(),
                 reason);
  BulkHeader notice = makeNotice(kBulkNoticeRefused, connectionsMax_ * workers_);
  stream.sendLast(std::as_bytes(std::span(&notice, 1)));
}

bool Acceptor::mayReport() {
  auto now = std::chrono::steady_clock::now();
  if (now < nextReport_) return false;
  nextReport_ = now + kReportEvery;
  return true;
}

}  // namespace trainfs::oss
