#include "trainfs/base/socket_address.h"

#include <netdb.h>
#include <netinet/in.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <system_error>

#include "trainfs/base/host_port.h"

namespace trainfs {

namespace {

Resolution addressesOf(const std::string& host, int flags) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = flags;
  addrinfo* found = nullptr;
  int code = getaddrinfo(host.c_str(), nullptr, &hints, &found);
  if (code == EAI_SYSTEM) return {.error = std::generic_category().message(errno)};
  if (code != 0) return {.error = gai_strerror(code)};
  Resolution result;
  for (auto* each = found; each != nullptr; each = each->ai_next) {
    SocketAddress address;
    std::memcpy(&address.storage, each->ai_addr, each->ai_addrlen);
    address.bytes = each->ai_addrlen;
    bool known = std::ranges::any_of(result.addresses, [&](const SocketAddress& other) {
      return std::memcmp(other.get(), address.get(), address.bytes) == 0;
    });
    if (!known) result.addresses.push_back(address);
  }
  freeaddrinfo(found);
  return result;
}

}  // namespace

void SocketAddress::setPort(uint16_t port) {
  if (storage.ss_family == AF_INET6)
    reinterpret_cast<sockaddr_in6&>(storage).sin6_port = htons(port);
  else
    reinterpret_cast<sockaddr_in&>(storage).sin_port = htons(port);
}

std::string SocketAddress::host() const {
  char text[NI_MAXHOST];
  return getnameinfo(get(), bytes, text, sizeof text, nullptr, 0, NI_NUMERICHOST) == 0 ? text : "";
}

std::optional<SocketAddress> numericAddress(const std::string& host, uint16_t port) {
  auto result = addressesOf(host, AI_NUMERICHOST);
  if (result.addresses.empty()) return std::nullopt;
  result.addresses[0].setPort(port);
  return result.addresses[0];
}

Resolution lookUpHost(const std::string& host) {
  auto result = addressesOf(host, AI_ADDRCONFIG);
  // That flag ignores the loopback interface, so it hides 127.0.0.1 on a node with only IPv6.
  return result.addresses.empty() && isLoopbackHost(host) ? addressesOf(host, 0) : result;
}

}  // namespace trainfs
