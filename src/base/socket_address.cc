#include "trainfs/base/socket_address.h"

#include <netdb.h>

#include <cstring>

namespace trainfs {

namespace {

std::string find(const std::string& host, uint16_t port, int flags, uint32_t turn,
                 SocketAddress& address) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  hints.ai_flags = flags | AI_NUMERICSERV;
  addrinfo* found = nullptr;
  int code = getaddrinfo(host.c_str(), std::to_string(port).c_str(), &hints, &found);
  if (code != 0) return gai_strerror(code);
  uint32_t count = 0;
  for (auto* each = found; each != nullptr; each = each->ai_next) ++count;
  auto* chosen = found;
  for (turn %= count; turn > 0; --turn) chosen = chosen->ai_next;
  std::memcpy(&address.storage, chosen->ai_addr, chosen->ai_addrlen);
  address.bytes = chosen->ai_addrlen;
  freeaddrinfo(found);
  return {};
}

}  // namespace

std::optional<SocketAddress> numericAddress(const std::string& host, uint16_t port) {
  SocketAddress address;
  if (!find(host, port, AI_NUMERICHOST, 0, address).empty()) return std::nullopt;
  return address;
}

std::string lookUpAddress(const std::string& host, uint16_t port, uint32_t turn,
                          SocketAddress& address) {
  return find(host, port, AI_ADDRCONFIG, turn, address);
}

}  // namespace trainfs
