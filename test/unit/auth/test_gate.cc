// The gate and RPC streams, over TCP on the loopback interface.
#include <netinet/in.h>
#include <poll.h>

#include <catch2/catch_test_macros.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <list>
#include <mutex>

#include "auth/gate.h"
#include "auth/gate_shares.h"
#include "auth/rpc_link.h"
#include "auth/rpc_stream.h"
#include "issuer.h"
#include "lib/cpp/eventually.h"
#include "lib/cpp/seed.h"

namespace trainfs::gate_test {

using namespace trainfs::auth;
using namespace trainfs::test;
using namespace std::chrono_literals;
using Catch::Matchers::ContainsSubstring;
using Step = Handshake::Step;
using Stream = kj::Own<kj::AsyncIoStream>;

const std::string kBusy{"\x15\x03\x03\x00\x02\x02\x50", 7};

struct Server {
  explicit Server(Gate::Options options = {.timeout = 60s}) : gate(keyring, std::move(options)) {
    auto* generic = reinterpret_cast<sockaddr*>(&address.storage);
    REQUIRE((bind(*listener, generic, address.bytes) == 0 && listen(*listener, 16) == 0));
    REQUIRE(getsockname(*listener, generic, &address.bytes) == 0);
  }

  // A connection that has entered the gate as if it came from `host`.
  Descriptor dial(const std::string& host = "10.0.0.1", const std::string& first = "") {
    Descriptor client(socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0));
    REQUIRE(connect(*client, address.get(), address.bytes) == 0);
    REQUIRE(send(*client, first.data(), first.size(), 0) == std::ssize(first));
    gate.enter(Descriptor(accept(*listener, nullptr, nullptr)), host,
               [this](Descriptor socket, Secured secured) {
                 const std::lock_guard lock(mutex);
                 admitted.emplace_back(std::move(socket), std::move(secured));
               });
    return client;
  }

  Step authenticate(const std::string& host) {
    const auto socket = dial(host);
    Handshake handshake(*socket, clientKeys, {});
    return completeBlocking(handshake, *socket, 20s);
  }

  std::pair<Descriptor, Secured> takeAdmitted() {
    REQUIRE(eventually([&] { return std::lock_guard(mutex), !admitted.empty(); }, 20s));
    const std::lock_guard lock(mutex);
    auto first = std::move(admitted.front());
    admitted.pop_front();
    return first;
  }

  Issuer issuer;
  std::shared_ptr<Keyring> keyring = issuer.keyring(serverKey());
  std::shared_ptr<Keyring> clientKeys = issuer.keyring(clientKey());
  SocketAddress address = *numericAddress("127.0.0.1", 0);
  Descriptor listener{socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0)};
  std::mutex mutex;
  std::list<std::pair<Descriptor, Secured>> admitted;
  Gate gate;
};

// Everything up to the end of the stream, and then "!" if it ended with an error.
std::string readToEnd(const Descriptor& socket) {
  std::string text;
  for (char byte = 0;; text += byte) {
    pollfd readable{*socket, POLLIN, 0};
    REQUIRE(poll(&readable, 1, 20'000) == 1);
    if (const ssize_t count = recv(*socket, &byte, 1, 0); count <= 0)
      return count == 0 ? text : text + "!";
  }
}

Stream wrap(kj::AsyncIoContext& io, const Descriptor& socket) {
  return io.lowLevelProvider->wrapSocketFd(dup(*socket),
                                           kj::LowLevelAsyncIoProvider::TAKE_OWNERSHIP);
}

TEST_CASE("the gate admits a key, and a plain connection only while the policy allows it") {
  Server server({.refusalForPlain = "no key", .timeout = 60s});
  CHECK(server.gate.isActive());
  CHECK(server.authenticate("10.0.0.1") == Step::kDone);
  CHECK(server.takeAdmitted().second.link.peer->name == "node");

  CHECK(readToEnd(server.dial("10.0.0.1", std::string(5000, 'x'))) == "no key");
  server.keyring->learn(encodePolicy(server.issuer.policy(Mode::kOptional)));
  server.dial("10.0.0.1", "plain");
  const auto [socket, secured] = server.takeAdmitted();
  CHECK(secured.link.peer == nullptr);
  CHECK(readToEnd(socket) == "plain");

  readToEnd(server.dial("10.0.0.1", "\x16garbage"));
  REQUIRE(eventually([&] { return server.gate.counts().pending == 0; }, 20s));
  const auto counts = server.gate.counts();
  CHECK((counts.authenticated == 1 && counts.refused == 1 && counts.dropped == 1));
}

TEST_CASE("a plain loan request may start like a TLS record") {
  Server server({.service = Service::kLoan});
  server.keyring->learn(encodePolicy(server.issuer.policy(Mode::kOptional)));
  server.dial("local", "\x16\x03\x01zzzzz");
  CHECK(readToEnd(server.takeAdmitted().first) == "\x16\x03\x01zzzzz");
}

TEST_CASE("unfinished handshakes of one address keep no other address out") {
  Server server({.pendingMax = 6, .pendingPerAddressMax = 4, .timeout = 600s});
  std::vector<Descriptor> stalled;
  for (int i = 0; i < 4; ++i) stalled.push_back(server.dial("fd00::99", "\x16"));
  CHECK(readToEnd(server.dial("fd00::99")) == kBusy);
  CHECK(server.authenticate("fd00::99") == Step::kFailed);

  for (int i = 0; i < 2; ++i) stalled.push_back(server.dial("10.0.0.2"));
  CHECK(server.authenticate("fd00:0:0:1::1") == Step::kDone);
  readToEnd(stalled.front());
  server.takeAdmitted();
  CHECK(server.gate.counts().pending == 5);
}

TEST_CASE("each host of a /64 has its own limit") {
  Server server({.pendingMax = 12, .pendingPerAddressMax = 4, .timeout = 600s});
  std::vector<Descriptor> stalled;
  for (int i = 0; i < 12; ++i)
    stalled.push_back(server.dial("fd00::" + std::to_string(i % 3), "\x16"));
  CHECK(server.authenticate("fd00::99") == Step::kDone);
  CHECK(server.gate.counts().dropped == 1);
}

TEST_CASE("a host with many addresses of a /64 keeps no other host out") {
  Server server({.pendingMax = 8, .pendingPerAddressMax = 4, .timeout = 600s});
  REQUIRE(server.authenticate("fd00::1") == Step::kDone);
  server.takeAdmitted();
  std::string first = "\x16", host = "fd00::1";
  SECTION("one that has authenticated before") {}
  SECTION("one of another network") {
    host = "fd00:0:0:1::1";
  }
  SECTION("a new one of the same /64, if the connections are silent") {
    first = "";
    host = "fd00::2";
  }
  std::vector<Descriptor> stalled;
  for (int i = 0; i < 20; ++i)
    stalled.push_back(server.dial("fd00::bad:" + std::to_string(i), first));
  CHECK(server.authenticate(host) == Step::kDone);
}

TEST_CASE("many addresses of a /64 get one share of the CPU, and their failures pause no other") {
  GateShares shares;
  const GateShares::Time start{1h};
  shares.noteAuthenticated(shares.peerOf("fd00::1"));
  std::vector<GateShares::Peer> peers;
  for (uint64_t i = 0; i < 400; ++i) {
    peers.push_back(shares.peerOf(i % 2 == 0 ? "fd00::1" : "fd00::bad:" + std::to_string(i)));
    shares.add(peers[i], i);
    shares.markReady(peers[i], i);
  }
  int known = 0;
  for (int i = 0; i < 100; ++i) {
    const uint64_t next = *shares.takeReady(start);
    shares.charge(peers[next], 1ms);
    known += next % 2 == 0 ? 1 : 0;
  }
  CHECK(known == 50);
  for (uint64_t i = 0; i < 399; ++i) shares.chargeFailure(peers[i], 2s, start);
  CHECK(shares.takeReady(start) == 399);
  CHECK_FALSE(shares.takeReady(start));

  for (size_t i = 0; i < 2 * GateShares::kKnownAddresses; ++i)
    shares.noteAuthenticated({"network", std::to_string(i)});
  CHECK(shares.peerOf("fd00::1").network == peers[1].network);
}

TEST_CASE("silent connections do not keep their own address out") {
  Server server({.pendingPerAddressMax = 2, .timeout = 600s});
  const auto oldest = server.dial(), other = server.dial();
  CHECK(server.authenticate("10.0.0.1") == Step::kDone);
  CHECK(readToEnd(oldest) == kBusy);
}

TEST_CASE("a connection that takes too long or sends too much is dropped") {
  SECTION("time") {
    Server server({.timeout = 50ms});
    CHECK(readToEnd(server.dial()) == kBusy);
  }
  SECTION("bytes") {
    // The start of a ClientHello of 100,000 bytes, which OpenSSL alone would wait for.
    std::string records;
    for (int i = 0; i < 3; ++i)
      records += std::string("\x16\x03\x01\x30\x00", 5) + std::string(0x3000, 0);
    records.replace(5, 4, "\x01\x01\x86\xa0");
    Server server({.timeout = 600s});
    CHECK(readToEnd(server.dial("10.0.0.1", records)).size() <= 1);
  }
}

TEST_CASE("a crowd gets through a small gate by retrying") {
  Server server({.pendingMax = 8, .pendingPerAddressMax = 4, .timeout = 600s});
  int hosts = 1;
  SECTION("behind one address") {}
  SECTION("each with its own address") {
    hosts = 40;
  }
  struct Client {
    int host;
    Descriptor socket;
    std::unique_ptr<Handshake> handshake;
  };
  std::list<Client> waiting;
  for (int i = 0; i < 40; ++i) waiting.push_back({i % hosts, Descriptor(), nullptr});
  const auto advance = [&](Client& client) {
    if (!client.handshake) {
      client.socket = server.dial("10.0.1." + std::to_string(client.host));
      client.handshake =
          std::make_unique<Handshake>(*client.socket, server.clientKeys, Handshake::Options{});
    }
    const Step step = client.handshake->step();
    REQUIRE((step != Step::kNoTls && step != Step::kRefused));
    if (step == Step::kFailed) client.handshake.reset();
    return step == Step::kDone;
  };
  CHECK(eventually([&] { return waiting.remove_if(advance), waiting.empty(); }, 60s));
  CHECK(server.gate.counts().dropped > 0);
}

TEST_CASE("addresses share the CPU equally, and failures make an address pause") {
  GateShares shares;
  CHECK(shares.peerOf("::ffff:10.0.0.1").network == "10.0.0.1");
  CHECK(shares.peerOf("fe80::1%eth0").network == shares.peerOf("fe80::2").network);
  const GateShares::Time start{1h};
  std::array names = {shares.peerOf("10.0.0.1"), shares.peerOf("10.0.0.2")};
  SECTION("in different networks") {}
  SECTION("in one /64") {
    names = {shares.peerOf("fd00::1"), shares.peerOf("fd00::2")};
  }
  const std::array<GateShares::Cpu, 2> costs = {10ms, 500us};
  for (uint64_t i = 0; i < 2000; ++i) {
    shares.add(names[i % 2], i);
    shares.markReady(names[i % 2], i);
  }
  std::array<GateShares::Cpu, 2> used{};
  for (int i = 0; i < 420; ++i) {
    const uint64_t which = *shares.takeReady(start) % 2;
    shares.charge(names[which], costs[which]);
    used[which] += costs[which];
  }
  CHECK(std::chrono::abs(used[0] - used[1]) <= 11ms);

  shares.chargeFailure(names[0], GateShares::kFailureBurst + 100ms, start);
  while (const auto next = shares.takeReady(start + 1s)) REQUIRE(*next % 2 == 1);
  shares.tick(start + 2s);
  CHECK(shares.takeReady(start + 2s).has_value());

  for (uint64_t i = 0; i < 2000; ++i) shares.remove(names[i % 2], i);
  CHECK_FALSE(shares.takeReady(start + 2s));
  shares.tick(start + 2s);
  CHECK_FALSE(shares.isEmpty());
  shares.tick(start + 22s);
  CHECK(shares.isEmpty());
}

TEST_CASE("an RPC stream carries any writes, and ends when the server's key is revoked") {
  SEEDED(random);
  Server server;
  auto io = kj::setupAsyncIo();
  auto client = connectRpc(io, server.clientKeys, [&](bool) -> kj::Promise<Stream> {
                  return wrap(io, server.dial());
                }).wait(io.waitScope);
  CHECK(isAuthenticated(*client));
  auto [socket, secured] = server.takeAdmitted();
  CHECK_FALSE(isAuthenticated(*wrap(io, socket)));
  auto other = wrapTls(wrap(io, socket), std::move(secured.tls));

  std::vector<kj::byte> source(600'000), copy(source.size());
  for (auto& byte : source) byte = static_cast<kj::byte>(random.between(0, 255));
  const auto anySize = [&] {
    return random.between(1, std::array{20, 3000, 40'000, 300'000}[random.between(0, 3)]);
  };
  for (int round = 0; round < 100; ++round) {
    const size_t first = anySize(), total = first + anySize();
    const kj::ArrayPtr<const kj::byte> pieces[] = {
        {source.data(), first}, {}, {source.data() + first, total - first}};
    auto written = client->write(kj::arrayPtr(pieces, 3)).eagerlyEvaluate(nullptr);
    for (size_t got = 0; got < total;) {
      const size_t most = std::min(copy.size() - got, anySize());
      const size_t least = random.between(1, std::min(most, total - got));
      got += other->read(copy.data() + got, least, most).wait(io.waitScope);
    }
    written.wait(io.waitScope);
    REQUIRE(std::equal(copy.begin(), copy.begin() + total, source.begin()));
  }

  Policy policy = server.issuer.policy();
  policy.keys = {{.id = serverKey().id, .revoked = true}};
  server.clientKeys->learn(encodePolicy(policy));
  auto ended = client->tryRead(copy.data(), 1, 1);
  CHECK(io.provider->getTimer().timeoutAfter(20 * kj::SECONDS, kj::mv(ended)).wait(io.waitScope) ==
        0);
}

TEST_CASE("connectRpc goes without its key only if the server has none and the policy allows it") {
  const Issuer issuer;
  const auto keyring = issuer.keyring(clientKey());
  auto io = kj::setupAsyncIo();
  std::vector<bool> dials;
  const auto connect = [&] {
    connectRpc(io, keyring, [&](bool withKey) -> kj::Promise<Stream> {
      dials.push_back(withKey);
      return wrap(io, SocketPair().client);
    }).wait(io.waitScope);
  };
  const auto failure = kj::runCatchingExceptions(connect);
  CHECK_THAT(failure.map(accessDenial).orDefault(""), ContainsSubstring("seems to have no key"));
  keyring->learn(encodePolicy(issuer.policy(Mode::kOptional)));
  connect();
  CHECK(dials == std::vector{true, true, false});
}

TEST_CASE("a thread runs few handshakes at once, and a hung server delays none for ever") {
  const auto keyring = Issuer().keyring(clientKey());
  auto io = kj::setupAsyncIo();
  size_t dials = 0;
  const Dial hang = [&](bool) -> kj::Promise<Stream> { return ++dials, kj::NEVER_DONE; };
  for (int round = 0; round < 2; ++round) {
    dials = 0;
    std::list<kj::Promise<Stream>> attempts;
    for (int i = 0; i < 50; ++i) attempts.push_back(connectRpc(io, keyring, hang));
    kj::evalLater([] {}).wait(io.waitScope);
    CHECK(dials == 32);
    attempts.pop_back();
    if (round == 1) CHECK(eventually([&] { return io.waitScope.poll(), dials == 49; }, 20s));
  }
}

}  // namespace trainfs::gate_test
