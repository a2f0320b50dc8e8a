// Hosts and ports as the kernel wants them.
#pragma once

#include <sys/socket.h>

#include <cstdint>
#include <optional>
#include <string>

namespace trainfs {

struct SocketAddress {
  sockaddr_storage storage{};
  socklen_t bytes = 0;
  const sockaddr* get() const { return reinterpret_cast<const sockaddr*>(&storage); }
};

// A numeric host, for which nobody has to be asked.
std::optional<SocketAddress> numericAddress(const std::string& host, uint16_t port);

// Any host; may wait for name servers. Of several addresses `turn` says which, round and round. Returns what is wrong,
// or nothing.
std::string lookUpAddress(const std::string& host, uint16_t port, uint32_t turn, SocketAddress& address);

}  // namespace trainfs
