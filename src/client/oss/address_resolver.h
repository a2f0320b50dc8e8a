// Host names to socket addresses for the data workers, which must never wait for a name server.
#pragma once

#include <cstdint>
#include <functional>
#include <string>

#include "trainfs/base/name_resolver.h"

namespace trainfs::client {

// No callback runs after its destruction.
class AddressResolver {
 public:
  // What is wrong, or empty and the address.
  using Callback = std::function<void(std::string wrong, SocketAddress address)>;

  // Successive values of `turn` cycle through the addresses of a name, because the server may not
  // listen on all. Any thread. NameResolver::resolve says where the callback runs.
  void resolve(const std::string& host, uint16_t port, uint32_t turn, Callback callback);

 private:
  NameResolver names_;
};

}  // namespace trainfs::client
