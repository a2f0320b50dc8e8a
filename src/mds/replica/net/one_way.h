// Messages that get no return, on a connection that also carries Cap'n Proto RPC. See `OneWay` in
// replica.capnp. Used on the event loop of the connection.
#pragma once

#include <capnp/message.h>

#include <functional>
#include <optional>

#include "replica.capnp.h"

namespace trainfs::mds {

// Handles the one-way messages of a connection, each as soon as it has been read. It is empty until
// the peer has been allowed to send them.
using OneWayHandler = std::function<void(rpc::OneWay::Reader)>;

// Nothing for a message of the RPC protocol. Throws kj::Exception if the root is malformed.
inline std::optional<rpc::OneWay::Reader> asOneWay(capnp::MessageReader& message) {
  const auto root = message.getRoot<rpc::OneWay>();
  if (root.getType() != rpc::ONE_WAY_TYPE) return std::nullopt;
  return root;
}

inline rpc::OneWay::Builder initOneWay(capnp::AnyPointer::Builder root) {
  auto message = root.initAs<rpc::OneWay>();
  message.setType(rpc::ONE_WAY_TYPE);
  return message;
}

}  // namespace trainfs::mds
