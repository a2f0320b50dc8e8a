#include "trainfs/protocol/reserved_port.h"

#include <kj/debug.h>
#include <kj/io.h>
#include <netinet/in.h>
#include <unistd.h>

#include <cerrno>
#include <sstream>
#include <string>

#include "trainfs/base/host_port.h"
#include "trainfs/base/socket_address.h"

namespace trainfs {

namespace {

constexpr uint16_t kFirstPort = 600, kPorts = 1024 - kFirstPort;  // as bindresvport(3)

// An address as kj prints it: numbers, which nobody has to be asked for.
SocketAddress parse(const std::string& text) {
  HostPort place;
  KJ_REQUIRE(parseHostPort(text, 0, place), "not a numeric address", text.c_str());
  auto address = numericAddress(place.host, place.port);
  KJ_REQUIRE(address.has_value(), "not a numeric address", text.c_str());
  return *address;
}

// Whether the socket has one now. Not always from the same one on: a port that was just used is
// taken for a minute.
bool bindToReservedPort(int fd, int family) {
  SocketAddress from;
  from.storage.ss_family = static_cast<sa_family_t>(family);
  bool v6 = family == AF_INET6;
  from.bytes = v6 ? sizeof(sockaddr_in6) : sizeof(sockaddr_in);
  auto& port = v6 ? reinterpret_cast<sockaddr_in6&>(from.storage).sin6_port
                  : reinterpret_cast<sockaddr_in&>(from.storage).sin_port;
  for (uint32_t i = 0; i < kPorts; ++i) {
    port = htons(static_cast<uint16_t>(kFirstPort + (getpid() + i) % kPorts));
    if (bind(fd, from.get(), from.bytes) == 0) return true;
    if (errno != EADDRINUSE) return false;
  }
  return false;
}

kj::Promise<kj::Own<kj::AsyncIoStream>> connect(kj::LowLevelAsyncIoProvider& io,
                                                const std::string& text) {
  auto to = parse(text);
  int fd;
  KJ_SYSCALL(fd = socket(to.storage.ss_family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
  kj::AutoCloseFd owned(fd);
  bindToReservedPort(fd, to.storage.ss_family);
  using Io = kj::LowLevelAsyncIoProvider;
  co_return co_await io.wrapConnectingSocketFd(kj::mv(owned), to.get(), to.bytes,
                                               Io::ALREADY_CLOEXEC | Io::ALREADY_NONBLOCK);
}

}  // namespace

kj::Promise<kj::Own<kj::AsyncIoStream>> connectFromReservedPort(kj::AsyncIoContext& io,
                                                                kj::Own<kj::NetworkAddress> to) {
  std::istringstream addresses(to->toString().cStr());
  kj::Maybe<kj::Exception> failure;
  for (std::string text; std::getline(addresses, text, ',');) {
    try {
      co_return co_await connect(*io.lowLevelProvider, text);
    } catch (const kj::Exception& exception) {
      failure = kj::cp(exception);
    }
  }
  kj::throwFatalException(kj::mv(KJ_REQUIRE_NONNULL(failure, "no address to connect to")));
}

}  // namespace trainfs
