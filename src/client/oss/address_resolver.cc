#include "client/oss/address_resolver.h"

#include <utility>

namespace trainfs::client {

void AddressResolver::resolve(const std::string& host, uint16_t port, uint32_t turn,
                              Callback callback) {
  names_.resolve(host, [port, turn, callback = std::move(callback)](const Resolution& result) {
    if (result.addresses.empty()) return callback(result.error, {});
    SocketAddress address = result.addresses[turn % result.addresses.size()];
    address.setPort(port);
    callback({}, address);
  });
}

}  // namespace trainfs::client
