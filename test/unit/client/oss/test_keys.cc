// The data client with keys, against fake OSSs: handshakes, encryption and grants.
#include <unistd.h>

#include <algorithm>
#include <array>
#include <catch2/generators/catch_generators.hpp>
#include <cerrno>
#include <filesystem>
#include <mutex>

#include "auth/certificates.h"
#include "client/base/grant_table.h"
#include "trainfs/protocol/feature_level.h"
#include "unit/client/fakes/data_client_fixture.h"

namespace trainfs::client::keys_test {

constexpr auth::Grant kReadGrant = 0x100 | auth::kGrantRead;
constexpr auth::Grant kFullGrant = 0x200 | auth::kGrantRead | auth::kGrantWrite;

struct KeyedOss {
  KeyedOss() { oss.setKeyring(serverKeys); }

  std::string keyText(auth::KeyInfo key) const {
    key.fsname = "test";
    key.name = "key";
    key.id = static_cast<uint64_t>(key.role);
    const std::string privateKey = auth::generatePrivateKey();
    return auth::composeKeyFile(
        privateKey, auth::issueCertificate(authority, key, auth::publicKeyOf(privateKey)));
  }
  std::shared_ptr<auth::Keyring> keyring(const auth::KeyInfo& key = {}) const {
    return std::make_shared<auth::Keyring>(auth::parseKeyFile(keyText(key), "test"));
  }
  std::string policy(uint64_t version, auth::Mode mode,
                     std::vector<auth::KeyState> keys = {}) const {
    return auth::encodePolicy({.version = version,
                               .mode = mode,
                               .authorities = {auth::authorityId(authority)},
                               .keys = std::move(keys)});
  }
  void connect(const Client& client) const {
    ClusterMap map = mapOf({&oss});
    map.featureLevel = kLevelKeys;
    client.client->setMap(map);
    client.client->setSession({1}, 1);
  }

  auth::Authority authority = auth::createAuthority("test");
  std::shared_ptr<auth::Keyring> serverKeys = keyring({.role = auth::Role::kServer});
  FakeOss oss{0, 1};
};

// Stands for the MDS: it replies to fetches when the test says so.
struct HeldGrants {
  HeldGrants() {
    table->setSource([this](const auto&, std::function<void(Result<FetchedGrants>)> done) {
      const std::scoped_lock lock(mutex);
      waiting.push_back(std::move(done));
      ++fetches;
    });
  }
  void reply(int fetch, auth::Grant file, auth::Grant objects = 0) {
    REQUIRE(eventually([&] { return fetches >= fetch; }));
    std::unique_lock lock(mutex);
    const auto done = waiting.at(fetch - 1);
    lock.unlock();
    done(FetchedGrants{file, objects});
  }

  std::shared_ptr<GrantTable> table = std::make_shared<GrantTable>();
  std::mutex mutex;
  std::vector<std::function<void(Result<FetchedGrants>)>> waiting;
  std::atomic<int> fetches{0};
};

auto completes(std::promise<int>& outcome) {
  return [&outcome](auto result) { outcome.set_value(result.errnoOrZero()); };
}

TEST_CASE("an encrypted connection survives every fault of a server") {
  SEEDED(random);
  KeyedOss server;
  Client client({.keyring = server.keyring(), .encrypt = true});
  server.connect(client);
  for (int fault = 0; fault < kFaults; ++fault) {
    INFO("fault " << fault);
    const auto data = randomBytes(random, random.between(1, fault % 4 == 0 ? 3 * kMiB : 100'000));
    const auto extent = extentOf(fault, random.between(0, 100'000), data.size());
    server.oss.chooseFaults(faultOnce(BulkOp::kWrite, static_cast<Fault>(fault)));
    REQUIRE(client.write(extent, data) == 0);
    if (static_cast<Fault>(fault) != Fault::kBadSum)
      server.oss.chooseFaults(faultOnce(BulkOp::kRead, static_cast<Fault>(fault)));
    std::vector<std::byte> back;
    REQUIRE(client.read(extent, back, true) == 0);
    CHECK((back == data));
  }
  CHECK(server.oss.encryptedHellos() == server.oss.hellos());
}

TEST_CASE("encrypted writes go on after the socket was full") {
  SEEDED(random);
  KeyedOss server;
  Client client({.workers = 1, .keyring = server.keyring(), .encrypt = true});
  server.connect(client);
  const auto data = randomBytes(random, 16 * kMiB);
  REQUIRE(client.write(extentOf(0, 0, 1), {std::byte{1}}) == 0);
  server.oss.chooseFaults(faultOnce(BulkOp::kWrite, Fault::kHangInHead));
  std::promise<int> written;
  client.client->write({{extentOf(0, 0, data.size()), data}}, completes(written));
  server.oss.thaw();
  CHECK(outcomeOf(written) == 0);
  CHECK((server.oss.object(objectId(0)) == data));
  CHECK(server.oss.hellos() == 1);
}

TEST_CASE("a client with a key uses an OSS without one only if that is allowed") {
  KeyedOss server;
  server.oss.setKeyring(nullptr);
  const auto keyring = server.keyring();
  const auto [mode, encrypt] =
      GENERATE(std::pair(auth::Mode::kOptional, false), std::pair(auth::Mode::kOptional, true),
               std::pair(auth::Mode::kRequired, false));
  keyring->learn(server.policy(1, mode));
  std::vector<std::byte> back(10);
  std::promise<int> read;
  Client client({.keyring = keyring, .encrypt = encrypt});
  server.connect(client);
  client.client->read({{extentOf(0, 0, back.size()), back}}, completes(read));
  if (mode == auth::Mode::kOptional && !encrypt) {
    CHECK(outcomeOf(read) == 0);
    return;
  }
  REQUIRE(eventually([&] { return server.oss.handshakes() >= 3; }));
  CHECK(server.oss.hellos() == 0);
  server.oss.setKeyring(server.serverKeys);
  CHECK(outcomeOf(read) == 0);
}

TEST_CASE("a busy connection takes up a new key without an error") {
  KeyedOss server;
  const auto file =
      std::filesystem::temp_directory_path() / ("trainfs-bulk-" + std::to_string(getpid()));
  auth::saveKeyFile(file, server.keyText({}), auth::IfExists::kReplace);
  const std::vector<std::byte> data(1000, std::byte{5});
  std::promise<int> unanswered;
  Client client({.workers = 1,
                 .keyring = std::make_shared<auth::Keyring>(auth::Keyring::Options{.file = file})});
  server.connect(client);
  // Only a new socket gets this write answered, and the connection is never idle until then.
  server.oss.chooseFaults(faultOnce(BulkOp::kWrite, Fault::kSilent));
  client.client->write({{extentOf(1, 0, data.size()), data}}, completes(unanswered));
  int errors = client.write(extentOf(0, 0, data.size()), data);
  CHECK(server.oss.lastKeyGeneration() == 1);
  auth::saveKeyFile(file, server.keyText({.generation = 2}), auth::IfExists::kReplace);
  CHECK(eventually([&] {
    errors += client.write(extentOf(0, 0, data.size()), data);
    return server.oss.lastKeyGeneration() == 2;
  }));
  CHECK(errors == 0);
  CHECK(outcomeOf(unanswered) == 0);
  std::filesystem::remove(file);
}

TEST_CASE("requests fail with EACCES when the OSS keeps refusing the key") {
  KeyedOss server;
  const auth::KeyState revoked{.id = static_cast<uint64_t>(auth::Role::kClient), .revoked = true};
  server.serverKeys->learn(server.policy(1, auth::Mode::kRequired, {revoked}));
  Client client({.keyring = server.keyring()});
  server.connect(client);
  std::vector<std::byte> back;
  CHECK(client.read(extentOf(0, 0, 10), back) == EACCES);
  CHECK(server.oss.handshakes() > 1);
  CHECK(server.oss.hellos() == 0);
}

TEST_CASE("writes wait in order for a grant that is missing, weak or stale") {
  KeyedOss server;
  HeldGrants grants;
  std::vector<uint64_t> executed;  // under the lock of the OSS
  server.oss.authorize([&](const BulkHeader& header, std::span<const BulkExtent> extents) {
    if (header.op == BulkOp::kHello) return true;
    if (extents.front().verifier != kFullGrant) return false;
    executed.push_back(extents.front().offsetBytes);
    return true;
  });
  grants.table->add(objectId(0).inode, GENERATE(auth::Grant{0}, kReadGrant, kFullGrant + 0x1000));
  const std::vector<std::byte> data(1, std::byte{1});
  std::array<std::promise<int>, 20> written;
  Client client({.workers = 1,
                 .inFlightPerConnection = 8,
                 .keyring = server.keyring({.rootSquash = true}),
                 .grants = grants.table});
  server.connect(client);
  for (size_t i = 0; i < written.size(); ++i)
    client.client->write({{extentOf(0, i, 1), data}}, completes(written[i]));
  grants.reply(1, kFullGrant);
  for (auto& each : written) CHECK(outcomeOf(each) == 0);
  server.oss.authorize({});
  CHECK(executed.size() == written.size());
  CHECK(std::ranges::is_sorted(executed));
  CHECK(grants.fetches == 1);
}

TEST_CASE("a write is repeated for as long as its grant changes") {
  constexpr int kEras = 6;
  const auto grantIn = [](int era) { return auth::Grant{0x1000} * era | auth::kGrantWrite; };
  KeyedOss server;
  HeldGrants grants;
  server.oss.authorize([&](const BulkHeader& header, std::span<const BulkExtent> extents) {
    return header.op == BulkOp::kHello || extents.front().verifier == grantIn(kEras);
  });
  const std::vector<std::byte> data(1, std::byte{1});
  std::promise<int> written, refused;
  Client client(
      {.workers = 1, .keyring = server.keyring({.rootSquash = true}), .grants = grants.table});
  server.connect(client);
  client.client->write({{extentOf(0, 0, 1), data}}, completes(written));
  for (int era = 1; era <= kEras; ++era) grants.reply(era, kFullGrant, grantIn(era));
  CHECK(outcomeOf(written) == 0);

  grants.table->setSource([](const auto&, const auto& done) { done(FetchedGrants{kFullGrant}); });
  server.oss.authorize([](const BulkHeader& header, auto) { return header.op == BulkOp::kHello; });
  client.client->write({{extentOf(0, 0, 1), data}}, completes(refused));
  CHECK(outcomeOf(refused) == EACCES);
}

TEST_CASE("a second denial fails a read, and no other replica is tried") {
  KeyedOss server;
  FakeOss other(1, 1);
  other.setKeyring(server.serverKeys);
  for (FakeOss* oss : {&server.oss, &other})
    oss->authorize([](const BulkHeader& header, auto) { return header.op == BulkOp::kHello; });
  HeldGrants grants;
  grants.table->add(objectId(0).inode, kReadGrant);
  Statistics statistics;
  std::vector<std::byte> back(10);
  std::promise<int> read;
  Client client({.statistics = &statistics,
                 .keyring = server.keyring({.rootSquash = true}),
                 .grants = grants.table});
  ClusterMap map = mapOf({&server.oss, &other});
  map.featureLevel = kLevelKeys;
  ChainRow& row = map.chains.emplace_back();
  row.id = replicatedChain(2, 1);
  row.epoch = 1;
  for (const uint32_t ost : {0, 1})
    row.members.push_back({.ost = ost, .state = MemberState::kServing});
  client.client->setMap(map);
  client.client->setSession({1}, 1);
  client.client->read({{extentOf(0, 0, back.size(), row.id.value), back}}, completes(read));
  grants.reply(1, kReadGrant);
  // On a busy machine the read can move because a reply is slow, and then fetches again.
  grants.table->setSource([](const auto&, const auto& done) { done(FetchedGrants{kReadGrant}); });
  if (grants.fetches > 1) grants.reply(2, kReadGrant);
  CHECK(outcomeOf(read) == EACCES);
  for (const ReadMove reason : {ReadMove::kError, ReadMove::kRefused, ReadMove::kConnection})
    CHECK(statistics.readsMoved[static_cast<size_t>(reason)] == 0);
}

TEST_CASE("a request that waits for a grant can be withdrawn, and ends with the client") {
  KeyedOss server;
  HeldGrants grants;
  std::vector<std::byte> back(10);
  std::promise<int> withdrawn, left;
  {
    const Client client(
        {.workers = 1, .keyring = server.keyring({.rootSquash = true}), .grants = grants.table});
    server.connect(client);
    const auto unwanted = std::make_shared<std::atomic<bool>>(false);
    client.client->read({{extentOf(0, 0, back.size()), back}}, completes(withdrawn), unwanted);
    client.client->read({{extentOf(1, 0, back.size()), back}}, completes(left));
    REQUIRE(eventually([&] { return grants.fetches == 1; }));
    *unwanted = true;
    client.client->withdraw();
    CHECK(outcomeOf(withdrawn) == EINTR);
  }
  CHECK(outcomeOf(left) == ESHUTDOWN);
  grants.reply(1, kReadGrant);  // must not reach the destroyed client
  CHECK(server.oss.requests() == 0);
}

TEST_CASE("a denied hello is no eviction, and a denied write of a read-only key is EROFS") {
  KeyedOss server;
  server.oss.authorize([left = 2](const BulkHeader& header, auto) mutable {
    return header.op == BulkOp::kHello ? --left < 0 : header.op == BulkOp::kRead;
  });
  std::atomic<int> evictions{0};
  Client client({.workers = 1, .keyring = server.keyring({.readOnly = true})});
  client.client->onStaleSession([&] { ++evictions; });
  server.connect(client);
  std::vector<std::byte> back;
  CHECK(client.read(extentOf(0, 0, 10), back) == 0);
  CHECK(client.write(extentOf(0, 0, 10), back) == EROFS);
  CHECK(evictions == 0);
}

}  // namespace trainfs::client::keys_test
