// Hosts and ports as the kernel wants them.
#pragma once

#include <sys/socket.h>

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

namespace trainfs {

struct SocketAddress {
  sockaddr_storage storage{};
  socklen_t bytes = 0;
  const sockaddr* get() const { return reinterpret_cast<const sockaddr*>(&storage); }
  void setPort(uint16_t port);
  std::string host() const;  // numeric
};

// A numeric host, for which nobody has to be asked.
std::optional<SocketAddress> numericAddress(const std::string& host, uint16_t port);

// Either an error or at least one address. The ports are 0.
struct Resolution {
  std::string error;
  std::vector<SocketAddress> addresses;
};

// Blocks for as long as the name servers take. Call it through name_resolver.h.
Resolution lookUpHost(const std::string& host);

}  // namespace trainfs
