// A data worker with a generated server key, and the keys and policy of its file system.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "auth/certificates.h"
#include "auth/grants.h"
#include "auth/handshake.h"
#include "bulk_client.h"
#include "lib/cpp/eventually.h"
#include "protocol/chain_loan.h"
#include "worker_fixture.h"

namespace trainfs::oss {

using HandshakeStep = auth::Handshake::Step;
using KeyringPtr = std::shared_ptr<auth::Keyring>;

class TestKeys {
 public:
  static constexpr uint64_t kServerKey = 1;

  std::shared_ptr<const auth::Credential> issue(auth::KeyInfo key) const {
    key.fsname = "test";
    key.name = "key" + std::to_string(key.id);
    const auto secret = auth::generatePrivateKey();
    const auto certificates = auth::issueCertificate(authority_, key, auth::publicKeyOf(secret));
    return auth::parseKeyFile(auth::composeKeyFile(secret, certificates), key.name);
  }
  KeyringPtr keyring(const auth::KeyInfo& key) const {
    return std::make_shared<auth::Keyring>(issue(key));
  }
  KeyringPtr serverKeyring(uint64_t id = kServerKey) const {
    return keyring({.id = id, .role = auth::Role::kServer});
  }
  void announce(auth::Keyring& keyring, auth::Policy policy) {
    policy.version = ++version_;
    policy.authorities = {auth::authorityId(authority_)};
    keyring.learn(auth::encodePolicy(policy));
  }

 private:
  auth::Authority authority_ = auth::createAuthority("test");
  uint64_t version_ = 0;
};

// The session with number N belongs to the key with ID N.
class KeyedOss {
 public:
  explicit KeyedOss(auth::Mode mode = auth::Mode::kRequired, WorkerConfig config = {})
      : worker(1, withKeyring(std::move(config))) {
    announce({.mode = mode});
  }

  void announce(auth::Policy policy) { keys.announce(*keyring, std::move(policy)); }
  void bind(uint64_t session) {
    secrets_.try_emplace(session, auth::randomBytes(auth::kSessionSecretBytes));
    worker.verifier().bind(session, {session, secrets_[session]});
  }
  auth::Grant grant(uint64_t session, ObjectId object, uint8_t access) const {
    return auth::GrantSigner(secrets_.at(session)).sign(object.inode, access);
  }
  auth::Grant objectGrant(uint64_t session, ObjectId object, uint8_t access, uint64_t era) const {
    return auth::GrantSigner(secrets_.at(session))
        .signObjects({object.inode, object.generation, access}, era);
  }
  const WorkerStatistics& statistics() const { return worker.workers()[0]->statistics(); }

  // Authenticated, before its hello.
  std::unique_ptr<BulkClient> connect(const auth::KeyInfo& key, uint64_t session,
                                      bool encrypt = false) const {
    auto client = std::make_unique<BulkClient>(worker.port(), session);
    REQUIRE(client->authenticate(keys.keyring(key), encrypt) == HandshakeStep::kDone);
    return client;
  }
  // With an open channel of the key's own session.
  std::unique_ptr<BulkClient> open(const auth::KeyInfo& key, bool encrypt = false) {
    bind(key.id);
    auto client = connect(key, key.id, encrypt);
    REQUIRE(client->hello() == BulkStatus::kOk);
    return client;
  }
  // To the socket for short-circuit reads, without a handshake.
  Descriptor connectLocally() {
    Descriptor socket;
    REQUIRE(test::eventually(
        [&] {
          socket = connectToUnverifiedLender(worker.ost().target.uuid, 0, std::chrono::seconds(30));
          return static_cast<bool>(socket);
        },
        std::chrono::seconds(30)));
    return socket;
  }
  Descriptor connectLocally(const auth::KeyInfo& key) {
    Descriptor socket = connectLocally();
    auth::Handshake handshake(*socket, keys.keyring(key), {.service = auth::Service::kLoan});
    REQUIRE(auth::completeBlocking(handshake, *socket, std::chrono::seconds(30)) ==
            HandshakeStep::kDone);
    return socket;
  }

  TestKeys keys;
  KeyringPtr keyring = keys.serverKeyring();
  WorkerFixture worker;

 private:
  WorkerConfig withKeyring(WorkerConfig config) const {
    config.keyring = keyring;
    return config;
  }

  std::map<uint64_t, std::string> secrets_;
};

inline Frame asShared(Frame frame) {
  frame.header.version = kBulkVersionShared;
  return frame;
}

inline BulkStatus peerHello(BulkClient& client) {
  return client.call(asShared(client.request(BulkOp::kPeerHello, {}))).header.status;
}

}  // namespace trainfs::oss
