// Authenticates the new connections of a server on a thread of its own, so that handshakes delay
// neither requests nor Raft. Until a peer is authenticated, it has a limited share of connections,
// bytes, time and CPU. Refused keys go to the audit log. Any thread.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "auth/handshake.h"
#include "auth/keyring.h"
#include "trainfs/base/descriptor.h"

namespace trainfs::auth {

class Gate {
 public:
  struct Options {
    Service service = Service::kRpc;
    // Sent to a peer without a key when keys are required, in the protocol of the port.
    std::string refusalForPlain;
    // Beyond `pendingMax`, the network with the most pending connections loses one.
    uint32_t pendingMax = 1024, pendingPerAddressMax = 128;
    std::chrono::milliseconds timeout{10'000};
    // For a peer that has proved that it has a key which the policy does not admit. Runs on the
    // gate's thread, and must not block.
    std::function<void(const std::string& host, const KeyInfo& key, const std::string& reason)>
        onEndedKey = nullptr;
  };
  // The thread starts with the first connection.
  Gate(std::shared_ptr<Keyring> keyring, Options options);
  // Closes the pending connections. No callback runs afterwards.
  ~Gate();

  // False: this server has no key and needs none, so the caller serves the socket as it is.
  bool isActive() const;

  // Runs on the gate's thread, and must not block. If `link.peer` is null, the peer has no key,
  // the policy allows that, and nothing has been read from the socket.
  using Admitted = std::function<void(Descriptor socket, Secured secured)>;
  // `host` is the peer's numeric address, without the port. If the connection is refused,
  // `admitted` is destroyed without a call.
  void enter(Descriptor socket, std::string host, Admitted admitted);

  struct Counts {
    uint64_t pending = 0;
    uint64_t authenticated = 0;
    uint64_t refused = 0;  // for a bad or missing key
    uint64_t dropped = 0;  // for a limit, a timeout or garbage
  };
  Counts counts() const;

 private:
  struct State;
  std::unique_ptr<State> state_;
};

}  // namespace trainfs::auth
