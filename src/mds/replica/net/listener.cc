#include "mds/replica/net/listener.h"

#include <kj/debug.h>
#include <kj/io.h>
#include <kj/vector.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include <climits>
#include <vector>

#include "trainfs/base/name_resolver.h"

namespace trainfs::mds {
namespace {

std::vector<SocketAddress> listenAddresses(const std::string& host) {
  if (host != "*") return resolveAtStartup(host);
  kj::AutoCloseFd probe(socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC, 0));
  return resolveAtStartup(probe.get() >= 0 ? "::" : "0.0.0.0");
}

}  // namespace

kj::Own<kj::ConnectionReceiver> listenAt(kj::LowLevelAsyncIoProvider& io, const HostPort& at) {
  kj::Vector<kj::Own<kj::ConnectionReceiver>> listeners;
  uint16_t port = at.port;
  for (auto address : listenAddresses(at.host)) {
    address.setPort(port);
    const int family = address.storage.ss_family;
    int fd = -1, yes = 1, no = 0;
    KJ_SYSCALL(fd = socket(family, SOCK_STREAM | SOCK_NONBLOCK | SOCK_CLOEXEC, 0));
    kj::AutoCloseFd owned(fd);
    KJ_SYSCALL(setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes));
    if (family == AF_INET6) {
      KJ_SYSCALL(setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &no, sizeof no));
    }
    KJ_SYSCALL(bind(fd, address.get(), address.bytes), hostPortText(at).c_str());
    KJ_SYSCALL(listen(fd, INT_MAX));
    using Io = kj::LowLevelAsyncIoProvider;
    listeners.add(io.wrapListenSocketFd(kj::mv(owned), Io::ALREADY_CLOEXEC | Io::ALREADY_NONBLOCK));
    port = static_cast<uint16_t>(listeners.back()->getPort());
  }
  if (listeners.size() == 1) return kj::mv(listeners[0]);
  return kj::newAggregateConnectionReceiver(listeners.releaseAsArray());
}

}  // namespace trainfs::mds
