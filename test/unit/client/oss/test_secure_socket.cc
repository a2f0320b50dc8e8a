// SecureSocket against a listening socket of the test. test_keys.cc covers the handshake.
#include <netinet/in.h>

#include "client/transport/secure_socket.h"
#include "unit/client/fakes/data_client_fixture.h"

namespace trainfs::client::secure_socket_test {

struct SocketRig final : SecureSocket::Listener {
  explicit SocketRig(bool encrypt = false) : keys(nullptr, nullptr, encrypt) {
    sockaddr_in address{.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    socklen_t bytes = sizeof address;
    REQUIRE(bind(*server, reinterpret_cast<sockaddr*>(&address), bytes) == 0);
    REQUIRE(listen(*server, 4) == 0);
    REQUIRE(getsockname(*server, reinterpret_cast<sockaddr*>(&address), &bytes) == 0);
    port = ntohs(address.sin_port);
  }
  void socketReady() override {}
  void connectFailed(SecureSocket::Failure kind, const std::string&) override {
    failure = kind;
    socket.beginClosing();
  }
  void received(int result) override { results.push_back(result); }
  void writable() override {}
  void operationCancelled() override { ++cancelled; }

  void connect() { socket.connect(ring, host, port, {}); }
  void finishOperations() {
    while (socket.isBusy()) ring.run(kPatience);
  }

  const std::string host = "127.0.0.1";
  Descriptor server{::socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)};
  uint16_t port = 0;
  Ring ring{8};
  BulkKeys keys;
  NameResolver names;
  SecureSocket socket{*this, keys, names, false};
  std::optional<SecureSocket::Failure> failure;
  std::vector<int> results;
  int cancelled = 0;
};

TEST_CASE("a socket delivers nothing once it is closing, and can connect again") {
  SocketRig rig;
  for (int round = 1; round <= 2; ++round) {
    rig.connect();
    rig.finishOperations();
    REQUIRE(rig.socket.isReady());
    const Descriptor peer(accept4(*rig.server, nullptr, nullptr, SOCK_CLOEXEC));
    REQUIRE(write(*peer, "x", 1) == 1);
    std::array<std::byte, 8> buffer{};
    rig.socket.receive(buffer);
    rig.finishOperations();

    rig.socket.receive(buffer);
    rig.socket.beginClosing();
    CHECK(rig.socket.isBusy());
    rig.finishOperations();
    CHECK(rig.results == std::vector<int>(round, 1));
    CHECK(rig.cancelled == round);
    rig.socket.close();
    CHECK(rig.socket.isIdle());
  }
}

TEST_CASE("a socket that closes while it connects never becomes ready") {
  SocketRig rig;
  rig.connect();
  rig.socket.beginClosing();
  rig.finishOperations();
  CHECK(rig.socket.isClosing());
  CHECK(!rig.failure);
}

TEST_CASE("a socket that must encrypt fails without a key") {
  SocketRig rig(/*encrypt=*/true);
  rig.connect();
  rig.finishOperations();
  CHECK(rig.failure == SecureSocket::Failure::kKey);
}

}  // namespace trainfs::client::secure_socket_test
