// Handshakes between two ends in one thread, and the records that follow them.
#include <sys/un.h>

#include <catch2/catch_test_macros.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>
#include <cstring>
#include <thread>
#include <vector>

#include "auth/tls_context.h"
#include "issuer.h"
#include "lib/cpp/seed.h"
#include "lib/cpp/temp_dir.h"

namespace trainfs::handshake_test {

using namespace trainfs::auth;
using namespace trainfs::test;
using Catch::Matchers::ContainsSubstring;
using Step = Handshake::Step;
using Bytes = std::vector<std::byte>;

bool meet(const Issuer& client, const Issuer& server) {
  Meeting meeting(client.keyring(clientKey()), server.keyring(serverKey()));
  if (!meeting.succeeded()) return false;
  CHECK(meeting.client.take().link.peer->authority == server.id());
  CHECK(meeting.server.take().link.peer->authority == client.id());
  return true;
}

struct Sessions {
  explicit Sessions(Service service = Service::kBulk) {
    const Issuer issuer;
    Meeting meeting(issuer.keyring(clientKey()), issuer.keyring(serverKey()),
                    {.service = service, .wantsEncryption = true});
    REQUIRE(meeting.succeeded());
    client = meeting.client.take().tls;
    server = meeting.server.take().tls;
  }
  std::unique_ptr<TlsSession> client, server;
};

Bytes encryptAll(TlsSession& session, Bytes plain) {
  Bytes out(plain.size() * 2 + TlsSession::kRecordBytesMax);
  const iovec piece{plain.data(), plain.size()};
  out.resize(session.encrypt({&piece, 1}, out).produced);
  return out;
}

Bytes fromHex(const std::string& hex) {
  Bytes bytes;
  for (size_t i = 0; i < hex.size(); i += 2)
    bytes.push_back(static_cast<std::byte>(std::stoi(hex.substr(i, 2), nullptr, 16)));
  return bytes;
}

// Connected through a listener with that name.
SocketPair namedSockets(const std::string& path) {
  sockaddr_un address{.sun_family = AF_UNIX};
  path.copy(address.sun_path, sizeof address.sun_path - 1);
  const auto* generic = reinterpret_cast<sockaddr*>(&address);
  const Descriptor listener(socket(AF_UNIX, SOCK_STREAM, 0));
  REQUIRE((bind(*listener, generic, sizeof address) == 0 && listen(*listener, 1) == 0));
  SocketPair pair;
  pair.client = Descriptor(socket(AF_UNIX, SOCK_STREAM, 0));
  REQUIRE(connect(*pair.client, generic, sizeof address) == 0);
  pair.server = Descriptor(accept(*listener, nullptr, nullptr));
  return pair;
}

void relay(int from, int to) {
  std::array<char, 16384> bytes{};
  const ssize_t count = recv(from, bytes.data(), bytes.size(), MSG_DONTWAIT);
  if (count > 0) REQUIRE(send(to, bytes.data(), count, 0) == count);
}

TEST_CASE("both ends learn the other's key, even the largest, and leave no byte behind") {
  const Issuer old, issuer = old.successor();
  KeyInfo key = clientKey();
  key.name = std::string(kKeyNameBytesMax, 'n');
  key.path = "/" + std::string(kKeyPathBytesMax - 1, 'p');
  key.user = User{7, 7, std::vector<uint32_t>(kKeyGroupsMax, 9)};
  Meeting meeting(issuer.keyring(key), old.keyring(serverKey()), {.service = Service::kBulk});
  REQUIRE(meeting.succeeded());
  key.authority = issuer.id();
  CHECK(*meeting.server.take().link.peer == key);
  CHECK(meeting.client.take().link.peer->name == "oss");
  char byte = 0;
  CHECK(recv(*meeting.sockets.client, &byte, 1, MSG_DONTWAIT) < 0);
  CHECK(recv(*meeting.sockets.server, &byte, 1, MSG_DONTWAIT) < 0);
}

TEST_CASE("keys of consecutive authorities accept each other, and no others do") {
  const Issuer first, second = first.successor(), third = second.successor();
  Issuer secondAlone = second;
  secondAlone.authority.predecessor = secondAlone.authority.crossCertificate = "";
  const auto both = [](const Issuer& one, const Issuer& other) {
    return int{meet(one, other)} + int{meet(other, one)};
  };
  CHECK(both(first, second) == 2);
  CHECK(both(second, third) == 2);
  CHECK(both(second, secondAlone) == 2);
  CHECK(both(secondAlone, third) == 2);
  CHECK(both(first, third) == 0);
  CHECK(both(second, first.successor()) == 0);
}

TEST_CASE("a policy from before a rotation accepts the successor, and a later one no stranger") {
  const Issuer first, second = first.successor();
  const auto accepts = [](const Issuer& own, std::vector<uint64_t> valid, const Issuer& peer) {
    const auto keyring = own.keyring(clientKey());
    keyring->learn(encodePolicy({.version = 1, .authorities = std::move(valid)}));
    return Meeting(keyring, peer.keyring(serverKey())).succeeded();
  };
  CHECK(accepts(first, {first.id()}, second));
  CHECK(accepts(second, {first.id()}, second));
  CHECK_FALSE(accepts(second, {second.id()}, first));
  CHECK_FALSE(accepts(first, {second.id()}, first));
  CHECK_FALSE(accepts(first, {first.id(), second.id()}, first.successor()));
}

TEST_CASE("a refused client learns why") {
  const Issuer issuer;
  KeyInfo key = clientKey();
  Policy policy = issuer.policy();
  std::string reason;
  SECTION("revoked") {
    policy.keys = {{.id = key.id, .revoked = true}}, reason = "revoked";
  }
  SECTION("rotated") {
    policy.keys = {{.id = key.id, .generation = 2}}, reason = "rotated";
  }
  SECTION("expired") {
    key.expires = 1, reason = "expired";
  }
  const auto server = issuer.keyring(serverKey());
  server->learn(encodePolicy(policy));
  const Meeting meeting(issuer.keyring(key), server);
  CHECK((meeting.clientStep == Step::kRefused && meeting.serverStep == Step::kRefused));
  CHECK_THAT(meeting.client.error(), ContainsSubstring(reason) && ContainsSubstring("node.key"));
  CHECK(meeting.client.peer()->name == "oss");
  CHECK(meeting.server.peer()->name == "node");
}

TEST_CASE("a client refuses a server without a valid server key of its file system") {
  const Issuer issuer;
  Issuer signer = issuer;
  KeyInfo key = serverKey();
  std::string reason;
  SECTION("another cluster") {
    signer = Issuer(), reason = "another cluster";
  }
  SECTION("another name") {
    key.fsname = "other", reason = "has a key for 'other'";
  }
  SECTION("an admin key") {
    key.role = Role::kAdmin, reason = "not a server key";
  }
  SECTION("expired") {
    key.expires = 1, reason = "expired";
  }
  const Meeting meeting(issuer.keyring(clientKey()), signer.keyring(key));
  CHECK((meeting.clientStep == Step::kRefused && meeting.serverStep == Step::kRefused));
  CHECK_THAT(meeting.client.error(), ContainsSubstring(reason));
  CHECK(meeting.server.peer() == nullptr);
}

TEST_CASE("a server refuses a client that trusts it but has no key of its authority") {
  const Issuer issuer;
  Issuer forger = Issuer().successor();
  // The client trusts the real authority, and its own key comes from another one.
  auto credential = std::make_shared<Credential>(*forger.keyring(clientKey())->credential());
  const auto real = parsePem(issuer.authority.certificate);
  X509_STORE_add_cert(trustOf(*credential).store.get(), real.certificates.front().get());
  const Meeting meeting(std::make_shared<Keyring>(credential), issuer.keyring(serverKey()));
  CHECK((meeting.clientStep == Step::kRefused && meeting.serverStep == Step::kRefused));
  CHECK_THAT(meeting.client.error(), ContainsSubstring("does not accept the key 'node'"));
  CHECK(meeting.server.peer() == nullptr);
}

TEST_CASE("bulk data is encrypted if the client or either policy says so") {
  const Issuer issuer;
  Policy encrypting = issuer.policy();
  encrypting.encryptData = true;
  for (int wishes = 0; wishes < 8; ++wishes) {
    const auto client = issuer.keyring(clientKey()), server = issuer.keyring(serverKey());
    if ((wishes & 1) != 0) client->learn(encodePolicy(encrypting));
    if ((wishes & 2) != 0) server->learn(encodePolicy(encrypting));
    Meeting meeting(client, server, {.service = Service::kBulk, .wantsEncryption = wishes >= 4});
    REQUIRE(meeting.succeeded());
    CHECK(meeting.client.take().encrypted == (wishes != 0));
    CHECK(meeting.server.take().encrypted == (wishes != 0));
  }
}

TEST_CASE("a handshake is bound to its service, and for a loan to the name of the socket") {
  const Issuer issuer;
  const TempDir directory;
  const auto near = namedSockets(directory / "near"), far = namedSockets(directory / "far");
  bool isRelayed = false;
  Service service = Service::kLoan;
  Step expected = Step::kFailed;
  SECTION("direct") {
    expected = Step::kDone;
  }
  SECTION("another service") {
    service = Service::kBulk;
  }
  SECTION("relayed") {
    isRelayed = true;
  }
  Handshake client(*near.client, issuer.keyring(clientKey()), {.service = Service::kLoan});
  Handshake server(isRelayed ? *far.server : *near.server, issuer.keyring(serverKey()),
                   {.side = Handshake::Side::kServer, .service = service});
  for (int flight = 0; flight < 3; ++flight) {
    client.step();
    if (isRelayed) relay(*near.server, *far.client);
    server.step();
    if (isRelayed) relay(*far.client, *near.server);
  }
  CHECK(server.step() == expected);
  CHECK((client.step() == Step::kDone) == (expected == Step::kDone));
}

TEST_CASE("a loan handshake fails if another user relays it between sockets of the same name") {
  if (geteuid() != 0) SKIP("needs root, to act as another user");
  const Issuer issuer;
  REQUIRE(seteuid(kNobody) == 0);
  const SocketPair near, far;  // the kernel reports their creator as the peer
  REQUIRE(seteuid(0) == 0);
  Handshake client(*near.client, issuer.keyring(clientKey()), {.service = Service::kLoan});
  Handshake server(*far.server, issuer.keyring(serverKey()),
                   {.side = Handshake::Side::kServer, .service = Service::kLoan});
  for (int flight = 0; flight < 3; ++flight) {
    client.step();
    relay(*near.server, *far.client);
    server.step();
    relay(*far.client, *near.server);
  }
  CHECK_THAT(server.error(), ContainsSubstring("relayed"));
  CHECK(client.step() != Step::kDone);
}

TEST_CASE("only a server that sends no TLS at all has no key") {
  const auto keyring = Issuer().keyring(clientKey());
  const auto after = [&](const std::string& answer) {
    SocketPair sockets;
    REQUIRE(send(*sockets.server, answer.data(), answer.size(), 0) == std::ssize(answer));
    sockets.server = Descriptor();
    return Handshake(*sockets.client, keyring, {}).step();
  };
  CHECK(after("") == Step::kNoTls);
  CHECK(after(std::string(16, '\0')) == Step::kNoTls);
  CHECK(after("\x16\x03") == Step::kFailed);
  CHECK(after({"\x15\x03\x03\x00\x02\x02\x50", 7}) == Step::kFailed);

  // See kHelloExtension.
  const SocketPair sockets;
  Handshake unanswered(*sockets.client, keyring, {});
  CHECK(completeBlocking(unanswered, *sockets.client, std::chrono::milliseconds(1)) ==
        Step::kFailed);
  CHECK_THAT(unanswered.error(), ContainsSubstring("timed out"));
  std::array<uint8_t, 5> header{};
  REQUIRE(recv(*sockets.server, header.data(), header.size(), 0) == 5);
  CHECK(header[3] >= 2);
}

TEST_CASE("records carry any pieces through any cuts") {
  SEEDED(random);
  const Sessions sessions(random.chance(50) ? Service::kRpc : Service::kBulk);
  Bytes source(200'000);
  for (auto& byte : source) byte = static_cast<std::byte>(random.between(0, 255));
  for (int round = 0; round < 40; ++round) {
    std::vector<iovec> pieces;
    size_t total = 0;
    for (auto count = random.between(1, 5); count > 0; --count) {
      const size_t bytes =
          random.chance(20) ? 0 : random.between(1, random.chance(50) ? 99 : 40000);
      pieces.push_back({source.data() + total, bytes});
      total += bytes;
    }
    Bytes wire(TlsSession::kRecordBytesMax + random.between(0, 200'000));
    const auto sent = sessions.client->encrypt(pieces, wire);
    REQUIRE((!sent.failed && (sent.consumed > 0 || total == 0)));
    const size_t records = (sent.consumed + 16383) / 16384;
    REQUIRE(sent.produced == sent.consumed + 22 * records);

    Bytes plain(sent.consumed);
    std::span<const std::byte> in(wire.data(), sent.produced);
    for (std::span<std::byte> out(plain); !out.empty();) {
      const size_t cut = random.chance(50) ? 5 : random.between(0, 30000);
      const auto got =
          sessions.server->decrypt(in.first(std::min(in.size(), cut)),
                                   out.first(std::min(out.size(), random.between(1, 30000))));
      REQUIRE_FALSE(got.failed);
      in = in.subspan(got.consumed);
      out = out.subspan(got.produced);
      sessions.server->shrink();
    }
    REQUIRE(std::equal(plain.begin(), plain.end(), source.begin()));
    REQUIRE((in.empty() && sessions.server->isDrained()));
    sessions.client->shrink();
  }
}

TEST_CASE("a changed or repeated record ends the session") {
  const Sessions sessions;
  auto wire = encryptAll(*sessions.client, Bytes(100));
  Bytes plain(200);
  SECTION("changed") {
    CHECK(sessions.server->decrypt(std::span(wire).first(5), plain).consumed == 5);
    CHECK_FALSE(sessions.server->isDrained());
    wire.erase(wire.begin(), wire.begin() + 5);
    wire[50] ^= std::byte{1};
  }
  SECTION("repeated") {
    CHECK(sessions.server->decrypt(wire, plain).produced == 100);
  }
  const auto progress = sessions.server->decrypt(wire, plain);
  CHECK((progress.failed && progress.produced == 0));
  CHECK_THAT(sessions.server->error(), ContainsSubstring("bad TLS record"));
  CHECK(encryptAll(*sessions.server, Bytes(1)).empty());
}

TEST_CASE("the traffic key is updated while another thread uses the other direction") {
  const Sessions sessions;
  // The bytes beyond those of the records, or -1.
  const auto stream = [](TlsSession& from, TlsSession& to) -> int64_t {
    Bytes plain(kMiB), wire(2 * kMiB);
    int64_t extra = 0;
    for (int i = 0; i < 260; ++i) {
      const iovec piece{plain.data(), plain.size()};
      const size_t bytes = from.encrypt({&piece, 1}, wire).produced;
      if (to.decrypt({wire.data(), bytes}, plain).produced != plain.size()) return -1;
      extra += static_cast<int64_t>(bytes - kMiB - 64 * 22);
    }
    return extra;
  };
  int64_t back = 0;
  std::thread other([&] { back = stream(*sessions.server, *sessions.client); });
  const int64_t forth = stream(*sessions.client, *sessions.server);
  other.join();
  CHECK(forth == 27);
  CHECK(back == 27);
}

TEST_CASE("the key for the kernel is that of the example in RFC 8448, section 3") {
  TrafficSecret secret{.isKnown = true, .records = 1};
  const auto bytes = fromHex("a11af9f05531f856ad47116b45a950328204b4f44bfb6b3a4b4f1f3fcb631643");
  std::memcpy(secret.bytes.data(), bytes.data(), bytes.size());
  tls12_crypto_info_aes_gcm_128 key{};
  REQUIRE(deriveKernelKey(secret, key));
  const auto equals = [](const auto& field, const char* hex) {
    return std::ranges::equal(std::as_bytes(std::span(field)), fromHex(hex));
  };
  CHECK(equals(key.key, "9f02283b6c9c07efc26bb9f2ac92e356"));
  CHECK(equals(key.salt, "cf782b88"));
  CHECK(equals(key.iv, "dd83549aadf1e984"));
  CHECK(equals(key.rec_seq, "0000000000000001"));
}

}  // namespace trainfs::handshake_test
