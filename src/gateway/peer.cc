#include "gateway/peer.h"

#include <ifaddrs.h>
#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <netinet/tcp.h>

#include <cerrno>
#include <cstring>
#include <memory>

#include "gateway/request.h"
#include "trainfs/base/descriptor.h"

namespace trainfs::gateway {
namespace {

RemoteError uncheckedPeer(const std::string& reason) {
  return accessDenied("Permission denied: the gateway cannot check which user has connected: " +
                      reason);
}

// IPv4 is mapped into IPv6.
in6_addr mappedAddress(const sockaddr* address) {
  if (address->sa_family == AF_INET6)
    return reinterpret_cast<const sockaddr_in6*>(address)->sin6_addr;
  in6_addr mapped{};
  mapped.s6_addr32[2] = htonl(0xffff);
  mapped.s6_addr32[3] = reinterpret_cast<const sockaddr_in*>(address)->sin_addr.s_addr;
  return mapped;
}

bool isAddressOfThisNode(const in6_addr& address) {
  if (IN6_IS_ADDR_LOOPBACK(&address)) return true;
  if (IN6_IS_ADDR_V4MAPPED(&address) && address.s6_addr[12] == IN_LOOPBACKNET) return true;
  ifaddrs* first = nullptr;
  if (getifaddrs(&first) != 0) throw uncheckedPeer(std::strerror(errno));
  const std::unique_ptr<ifaddrs, decltype(&freeifaddrs)> list(first, freeifaddrs);
  for (const ifaddrs* each = first; each != nullptr; each = each->ifa_next) {
    const int family = each->ifa_addr != nullptr ? each->ifa_addr->sa_family : AF_UNSPEC;
    if (family != AF_INET && family != AF_INET6) continue;
    const in6_addr own = mappedAddress(each->ifa_addr);
    if (IN6_ARE_ADDR_EQUAL(&own, &address)) return true;
  }
  return false;
}

// Nothing: this network namespace has no such socket.
std::optional<inet_diag_msg> findSocket(const SocketAddress& from, const SocketAddress& to) {
  struct {
    nlmsghdr header;
    inet_diag_req_v2 body;
  } request{{sizeof request, SOCK_DIAG_BY_FAMILY, NLM_F_REQUEST}, {AF_INET6, IPPROTO_TCP}};
  inet_diag_sockid& id = request.body.id;
  const in6_addr source = mappedAddress(from.get()), destination = mappedAddress(to.get());
  // A query for IPv4 also finds the IPv6 sockets with mapped addresses, which Java uses.
  const size_t skippedBytes = IN6_IS_ADDR_V4MAPPED(&source) ? 12 : 0;
  if (skippedBytes != 0) request.body.sdiag_family = AF_INET;
  std::memcpy(id.idiag_src, source.s6_addr + skippedBytes, sizeof source - skippedBytes);
  std::memcpy(id.idiag_dst, destination.s6_addr + skippedBytes, sizeof source - skippedBytes);
  id.idiag_sport = htons(portOf(from));
  id.idiag_dport = htons(portOf(to));
  id.idiag_cookie[0] = id.idiag_cookie[1] = INET_DIAG_NOCOOKIE;

  struct {
    nlmsghdr header;
    union {
      inet_diag_msg found;
      nlmsgerr failure;
    };
  } reply{};
  // The kernel replies before send() returns. recv() cuts off the attributes.
  const Descriptor kernel(socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG));
  if (!kernel || send(*kernel, &request, sizeof request, 0) < 0 ||
      recv(*kernel, &reply, sizeof reply, MSG_DONTWAIT) < 0)
    throw uncheckedPeer(std::string("sock_diag: ") + std::strerror(errno));
  if (reply.header.nlmsg_type == SOCK_DIAG_BY_FAMILY) return reply.found;
  if (reply.failure.error == -ENOENT) return std::nullopt;
  throw uncheckedPeer(std::string("sock_diag: ") + std::strerror(-reply.failure.error));
}

// A closed socket has no inode, and may report user 0. If the socket is gone, the kernel reports
// one that listens on its port.
bool isOpenConnection(const inet_diag_msg& found) {
  const int state = found.idiag_state;
  return found.idiag_inode != 0 &&
         (state == TCP_ESTABLISHED || state == TCP_FIN_WAIT1 || state == TCP_FIN_WAIT2);
}

}  // namespace

SocketAddress ownAddress(int socket) {
  SocketAddress address{.bytes = sizeof(sockaddr_storage)};
  getsockname(socket, reinterpret_cast<sockaddr*>(&address.storage), &address.bytes);
  return address;
}

std::optional<SocketAddress> peerAddress(int socket) {
  SocketAddress address{.bytes = sizeof(sockaddr_storage)};
  if (getpeername(socket, reinterpret_cast<sockaddr*>(&address.storage), &address.bytes) != 0)
    return std::nullopt;
  return address;
}

uint16_t portOf(const SocketAddress& address) {
  return ntohs(address.storage.ss_family == AF_INET6
                   ? reinterpret_cast<const sockaddr_in6*>(address.get())->sin6_port
                   : reinterpret_cast<const sockaddr_in*>(address.get())->sin_port);
}

std::optional<uint32_t> localPeerUid(int socket) {
  const auto peer = peerAddress(socket);
  const auto found = peer ? findSocket(*peer, ownAddress(socket)) : std::nullopt;
  // After a reset, another user's connection may have the same addresses and ports.
  if (!peer || !peerAddress(socket)) throw uncheckedPeer("the connection was reset");
  if (found && isOpenConnection(*found)) return found->idiag_uid;
  const bool isClosed = found && found->idiag_state != TCP_LISTEN;
  if (!isClosed && !isAddressOfThisNode(mappedAddress(peer->get()))) return std::nullopt;
  throw uncheckedPeer("its socket is closed or redirected, or the kernel lacks tcp_diag");
}

}  // namespace trainfs::gateway
