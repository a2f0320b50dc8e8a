// The connections of an OSS that has a key: their admission, encryption and end.
#include <poll.h>

#include <catch2/catch_test_macros.hpp>
#include <future>
#include <list>

#include "keyed_oss.h"
#include "oss/peer/peer_frame.h"

namespace trainfs::oss::key_connections_test {

PeerHeader receivePeerHeader(BulkClient& peer) {
  PeerHeader header;
  peer.receiveBytes(&header, sizeof header);
  return header;
}

enum class LinkKind : uint8_t { kNone, kPlain, kAuthenticated, kEncrypted };

Descriptor acceptWithin(int listener, std::chrono::milliseconds timeout) {
  pollfd pending{.fd = listener, .events = POLLIN, .revents = 0};
  TEMP_FAILURE_RETRY(poll(&pending, 1, static_cast<int>(timeout.count())));
  return Descriptor(accept4(listener, nullptr, nullptr, SOCK_CLOEXEC));
}

// Plays another OSS, which has no key if `keyring` is null, as far as the peer hello.
LinkKind acceptLink(int listener, const KeyringPtr& keyring, const std::atomic<bool>& over) {
  while (!over) {
    const Descriptor socket = acceptWithin(listener, std::chrono::milliseconds(10));
    if (!socket) continue;
    if (keyring) {
      auth::Handshake handshake(
          *socket, keyring,
          {.side = auth::Handshake::Side::kServer, .service = auth::Service::kBulk});
      if (completeBlocking(handshake, *socket, std::chrono::seconds(30)) != HandshakeStep::kDone)
        continue;
      return handshake.take().encrypted ? LinkKind::kEncrypted : LinkKind::kAuthenticated;
    }
    BulkHeader hello;
    TEMP_FAILURE_RETRY(recv(*socket, &hello, sizeof hello, MSG_WAITALL));
    if (checkHeader(hello).empty()) return LinkKind::kPlain;
  }
  return LinkKind::kNone;
}

Task<> callPeer(PeerClient& client, uint16_t port, bool inClear, std::optional<int>& error) {
  const std::atomic<bool> ended{false};
  const PeerAddress to{.host = "127.0.0.1", .ports = {port}};
  const PeerRequest request{.inClear = inClear};
  error = (co_await client.call(to, request, ended)).error;
}

// The link that a request gets, and the error when the other end has closed it.
std::pair<LinkKind, int> linkFor(const KeyringPtr& own, const KeyringPtr& theirs, bool inClear) {
  const Listener listener = listenOn("127.0.0.1", 0);
  const Descriptor socket(listener.socket);
  std::atomic<bool> over{false};
  auto accepted = std::async(std::launch::async, [&] { return acceptLink(*socket, theirs, over); });
  Reactor reactor;
  PeerClient client(reactor, own);
  std::optional<int> error;
  spawn(callPeer(client, listener.port, inClear, error));
  reactor.runUntil([&] { return error && client.idle(); });
  over = true;
  return {accepted.get(), *error};
}

TEST_CASE("a connection ends when the policy no longer allows it") {
  KeyedOss oss(auth::Mode::kOptional);
  BulkClient plain(oss.worker.port(), 9);
  REQUIRE(plain.hello() == BulkStatus::kOk);
  const auto revoked = oss.open({.id = 5}, true), clear = oss.open({.id = 6});
  const auto kept = oss.open({.id = 7}, true);
  const auto revokedPeer = oss.connect({.id = 8, .role = auth::Role::kServer}, 0, true);
  BulkClient plainPeer(oss.worker.port());
  for (auto* peer : {&plainPeer, revokedPeer.get()}) REQUIRE(peerHello(*peer) == BulkStatus::kOk);
  CHECK(!clear->isEncrypted());

  oss.announce({.mode = auth::Mode::kRequired,
                .encryptData = true,
                .keys = {{.id = 5, .revoked = true}, {.id = 8, .revoked = true}}});
  // Another OSS is first asked to leave, so that no change has an unknown outcome.
  const PeerHeader leave = receivePeerHeader(plainPeer);
  CHECK((leave.id == 0 && decodePeerReply(leave).error == EAGAIN));
  for (auto* client : {&plain, revoked.get(), clear.get(), revokedPeer.get(), &plainPeer})
    CHECK(client->isCut());
  const Frame stat = kept->request(BulkOp::kStat, {extentOf(objectNumber(1), 0, 0)});
  CHECK(kept->call(stat).header.status == BulkStatus::kOk);

  CHECK(oss.open({.id = 6})->isEncrypted());
  BulkClient late(oss.worker.port()), again(oss.worker.port());
  const BulkHeader hello = makeNotice(0);
  late.sendBytes(&hello, sizeof hello);
  CHECK(isNotice(late.receive().header, kBulkNoticeKeyNeeded));
  CHECK(again.authenticate(oss.keys.keyring({.id = 5})) == HandshakeStep::kRefused);
  CHECK(test::eventually([&] { return oss.statistics().handshakes.refused.value() == 2; },
                         std::chrono::seconds(30)));
}

TEST_CASE("after a change of the server's key, its peers are asked to connect again") {
  KeyedOss oss;
  const auto client = oss.open({.id = 5}, true);
  const auto peer = oss.connect({.id = 8, .role = auth::Role::kServer}, 0);
  REQUIRE(peerHello(*peer) == BulkStatus::kOk);
  oss.keyring->setBuiltIn(
      oss.keys.issue({.id = TestKeys::kServerKey, .generation = 2, .role = auth::Role::kServer}));
  CHECK(isNotice(client->receive().header, kBulkNoticeIdle));
  CHECK(client->isCut());
  CHECK(decodePeerReply(receivePeerHeader(*peer)).error == EAGAIN);
}

TEST_CASE("kernel TLS is worn out before its limit in either direction") {
  Reactor reactor;
  auth::Keyring keyring(auth::Keyring::Options{});
  for (const auto note : {&Stream::noteSent, &Stream::noteReceived}) {
    for (const uint64_t messages : {uint64_t{10}, auth::kKernelTlsMessagesMax}) {
      const uint64_t bytes = messages == 10 ? auth::kKernelTlsBytesMax / messages : 1;
      Stream stream(reactor, Descriptor());
      stream.secure({.encrypted = true});
      for (const auto standing : {Stream::Standing::kGood, Stream::Standing::kWornOut}) {
        for (uint64_t i = 0; i < messages * 2 / 5; ++i) (stream.*note)(bytes);
        CHECK(stream.review(keyring).standing == standing);
      }
    }
  }
}

TEST_CASE("connections count for the limit only after their handshake") {
  KeyedOss oss(auth::Mode::kRequired, {.connectionsMax = 1, .handshakesMax = 8});
  std::list<BulkClient> silent;
  for (int i = 0; i < 20; ++i) silent.emplace_back(oss.worker.port());
  const auto client = oss.open({.id = 5});
  CHECK(silent.front().isCut());
  CHECK(oss.statistics().refused.value() == 0);

  // Either the first client has been idle for a second and is closed, or the second is refused.
  const auto second = oss.connect({.id = 6}, 6, true);
  const auto& statistics = oss.statistics();
  REQUIRE(test::eventually(
      [&] { return statistics.refused.value() + statistics.closedIdle.value() == 1; },
      std::chrono::seconds(30)));
  if (statistics.refused.value() == 1)
    CHECK(isNotice(second->receive().header, kBulkNoticeRefused));
  else
    CHECK(isNotice(client->receive().header, kBulkNoticeIdle));
}

TEST_CASE("an encrypted connection carries data of any size, also to a slow reader") {
  KeyedOss oss;
  const auto client = oss.open({.id = 5}, true);
  REQUIRE(client->isEncrypted());
  const std::vector<uint32_t> sizes = {1, 4096, 16385, 300'000, kMiB, kBulkPayloadBytesMax};
  std::vector<Bytes> written;
  for (size_t i = 0; i < sizes.size(); ++i) {
    written.push_back(patternOf(sizes[i], i));
    client->send(client->writeRequest(objectNumber(i + 1), 0, written[i]));
    REQUIRE(client->receive().header.status == BulkStatus::kOk);
  }
  // The second round reads clean objects, straight from the page cache.
  for (int round = 0; round < 2; ++round) {
    for (size_t i = 0; i < sizes.size(); ++i) {
      Frame read = client->request(BulkOp::kRead, {extentOf(objectNumber(i + 1), 0, sizes[i])});
      read.header.requestId = i;
      client->send(read);
    }
    for (size_t i = 0; i < sizes.size(); ++i) {
      const Frame reply = client->receive();
      CHECK((reply.payload == written.at(reply.header.requestId)));
    }
    for (size_t i = 0; i < sizes.size(); ++i)
      client->call(client->request(BulkOp::kSync, {extentOf(objectNumber(i + 1), 0, 0)}));
  }
}

TEST_CASE("an encrypted connection ends at a frame that is not encrypted") {
  KeyedOss oss;
  const auto client = oss.open({.id = 5}, true);
  if (!client->encryptsInUserSpace()) SKIP("the kernel encrypts whatever is sent");
  const BulkHeader hello = makeNotice(0);
  client->sendRaw(&hello, sizeof hello);
  CHECK(client->isCut());
}

TEST_CASE("an OSS sends in clear only what has arrived in clear, and only if the policy allows") {
  TestKeys keys;
  const auto own = keys.serverKeyring(), theirs = keys.serverKeyring(2);
  keys.announce(*own, {.mode = auth::Mode::kOptional});
  CHECK(linkFor(own, theirs, true).first == LinkKind::kAuthenticated);
  CHECK(linkFor(own, theirs, false).first == LinkKind::kEncrypted);
  CHECK(linkFor(own, nullptr, true) == std::pair(LinkKind::kPlain, EHOSTUNREACH));

  keys.announce(*own, {.mode = auth::Mode::kRequired, .encryptData = true});
  CHECK(linkFor(own, theirs, true).first == LinkKind::kEncrypted);
  // These must not count as an unreachable member.
  CHECK(linkFor(own, nullptr, true) == std::pair(LinkKind::kNone, EAGAIN));
  CHECK(linkFor(own, keys.keyring({.id = 5}), true) == std::pair(LinkKind::kNone, EAGAIN));
}

}  // namespace trainfs::oss::key_connections_test
