// The rules for keys that depend on time, on repeated requests, or on thousands of keys.
#include "mds/server/keys/key_table.h"

#include "auth/key_file.h"
#include "lib/cpp/seed.h"
#include "mds/base/system.h"
#include "mds/server/keys/keyring_sync.h"
#include "mds/server/keys/offline_keys.h"
#include "mds/state/model/keys.h"
#include "unit/mds/fixture.h"

namespace trainfs::mds::key_table_test {

struct KeyStore : Fixture<MemStore> {
  KeyStore() {
    now = systemTime();
    auto txn = store.begin();
    setFeatureLevels(*txn, {.floor = kLevelKeys, .level = kLevelKeys});
    formatKeys(*txn, now);
    txn->commit();
  }

  // Returns an errno.
  int edit(const std::function<Refusal(KeyTable&)>& change) {
    KeyTable table(*store.snapshot(), now, systemRandom);
    if (const int error = change(table).error; error != 0) return error;
    if (auto op = table.finish()) {
      auto txn = store.begin();
      REQUIRE(apply(Command{.now = now, .op = std::move(*op)}, *txn).error == 0);
      txn->commit();
    }
    return 0;
  }
  static std::string newPublicKey() { return auth::publicKeyOf(auth::generatePrivateKey()); }
  int addKey(const std::string& name, int64_t expires, const std::string& key = newPublicKey()) {
    return edit(
        [&](KeyTable& table) { return table.create({.name = name, .expires = expires}, key); });
  }
  int rotateKey(const auth::KeyInfo& key, int64_t expires,
                const std::string& next = newPublicKey()) {
    return edit([&](KeyTable& table) {
      return table.rotate({{key.name, key.id}, key.generation, next, 100, expires});
    });
  }
  int revokeKey(const auth::KeyInfo& key) {
    return edit([&](KeyTable& table) { return table.revoke({{key.name, key.id}}, false); });
  }
  auth::KeyInfo keyNamed(const std::string& name) {
    const auto page = listKeys(*store.snapshot(), name, 0, now.seconds);
    REQUIRE(page.records.size() == 1);
    return page.records[0].key;
  }
  auth::Policy policy() { return *auth::decodePolicy(*store.snapshot()->get(kAuthPolicyKey)); }
  bool accepts(const auth::KeyInfo& key) { return policy().refusal(key, now.seconds).empty(); }
  bool hasRecordOf(const auth::KeyInfo& key) {
    return store.snapshot()->get(keyRecordKey(key.id)).has_value();
  }
};

TEST_CASE("a repeated request for a key changes nothing") {
  KeyStore keys;
  const auto first = KeyStore::newPublicKey(), second = KeyStore::newPublicKey();
  const auto repeat = [&](const std::function<int()>& request) {
    const uint64_t version = keys.policy().version;
    REQUIRE(request() == 0);
    CHECK(keys.policy().version > version);  // although the clock stands still
    const auto content = contentOf(*keys.store.snapshot());
    CHECK(request() == 0);
    CHECK((contentOf(*keys.store.snapshot()) == content));
  };
  repeat([&] { return keys.addKey("pod", 0, first); });
  CHECK(keys.addKey("pod", 0, second) == EEXIST);
  const auto pod = keys.keyNamed("pod");
  repeat([&] { return keys.rotateKey(pod, 0, second); });
  CHECK(keys.rotateKey(pod, 0) == EAGAIN);
  repeat([&] { return keys.revokeKey(pod); });
  const uint64_t old = pod.authority;
  repeat([&] { return keys.edit([&](KeyTable& table) { return table.addAuthority(old); }); });
  repeat([&] { return keys.edit([&](KeyTable& table) { return table.switchAuthority(old); }); });
  REQUIRE(keys.rotateKey(keys.keyNamed("admin"), 0) == 0);
  repeat([&] { return keys.edit([&](KeyTable& table) { return table.retireAuthority(old); }); });
  CHECK(!keys.hasRecordOf(pod));
  CHECK(!keys.accepts(pod));
}

TEST_CASE("a key stays refused for as long as any of its certificates is valid") {
  KeyStore keys;
  const int64_t start = keys.now.seconds, month = 30 * 86400;
  REQUIRE(keys.addKey("pod", start + month) == 0);
  const auto first = keys.keyNamed("pod");
  REQUIRE(keys.rotateKey(first, start + 200) == 0);
  CHECK(keys.accepts(first));
  keys.now.seconds += 100;
  CHECK(!keys.accepts(first));
  REQUIRE(keys.revokeKey(keys.keyNamed("pod")) == 0);

  keys.now.seconds = start + month - 1;
  REQUIRE(keys.addKey("pod", 0) == 0);
  CHECK(keys.policy().isRevoked(first.id));
  keys.now.seconds = start + month + kExpiredKeySeconds;
  REQUIRE(keys.addKey("other", 0) == 0);
  CHECK(!keys.hasRecordOf(first));
  CHECK(keys.policy().keys.empty());
  CHECK(keys.keyNamed("pod").id != first.id);
}

TEST_CASE("the number of keys is limited, and they are listed in pages") {
  KeyStore keys;
  auto txn = keys.store.begin();
  KeyRecord record{.key = keys.keyNamed("client"), .lastExpiry = keys.now.seconds + 10};
  record.key.expires = record.lastExpiry;
  for (record.key.id = 10; record.key.id < 10 + auth::kKeysMax - 3; ++record.key.id)
    txn->put(keyRecordKey(record.key.id), encodeKeyRecord(record));
  txn->commit();
  txn.reset();
  size_t listed = 0;
  KeyPage page;
  do {
    page = listKeys(*keys.store.snapshot(), "", page.next, keys.now.seconds);
    listed += page.records.size();
  } while (page.next != 0);
  CHECK(listed == auth::kKeysMax);
  CHECK(keys.addKey("more", 0) == ENOSPC);
  keys.now.seconds += 10 + kExpiredKeySecondsIfFull;
  CHECK(keys.addKey("more", 0) == 0);
  CHECK(listKeys(*keys.store.snapshot(), "", 0, keys.now.seconds).records.size() == 4);
}

TEST_CASE("replicas that are one step apart in a rotation of the authority accept each other") {
  KeyStore keys;
  auth::Keyring ahead(nullptr), behind(nullptr);
  const uint64_t old = keys.policy().authorities[0];
  CHECK(keys.edit([&](KeyTable& table) { return table.switchAuthority(old); }) == EINVAL);
  for (const auto step :
       {&KeyTable::addAuthority, &KeyTable::switchAuthority, &KeyTable::retireAuthority}) {
    syncKeyring(*keys.store.snapshot(), behind);
    REQUIRE(keys.edit([&](KeyTable& table) { return (table.*step)(old); }) == 0);
    REQUIRE(keys.rotateKey(keys.keyNamed("admin"), 0) == 0);
    syncKeyring(*keys.store.snapshot(), ahead);
    CHECK(ahead.policy()->refusal(behind.credential()->key, keys.now.seconds).empty());
    CHECK(behind.policy()->refusal(ahead.credential()->key, keys.now.seconds).empty());
  }
  CHECK(ahead.policy()->authorities == std::vector{ahead.credential()->key.authority});
  CHECK(ahead.credential()->key.authority != old);
}

TEST_CASE("a changed record of a key or an authority is refused or read exactly") {
  KeyStore keys;
  const uint64_t seed = test::testSeed();
  INFO("replay with TRAINFS_SEED=" << seed);
  std::mt19937_64 random(seed);
  const auto mutate = [&](std::string bytes) {
    bytes[random() % bytes.size()] = static_cast<char>(random());
    if (random() % 4 == 0) bytes.resize(random() % (bytes.size() + 8));
    return bytes;
  };
  const std::string key(*keys.store.snapshot()->get(keyRecordKey(keys.keyNamed("client").id)));
  const std::string authorities(*keys.store.snapshot()->get(kAuthoritiesKey));
  for (int round = 0; round < 5000; ++round) {
    const auto keyBytes = mutate(key), authorityBytes = mutate(authorities);
    if (const auto record = decodeKeyRecord(keyBytes))
      REQUIRE(encodeKeyRecord(*record) == keyBytes);
    if (const auto record = decodeAuthorities(authorityBytes))
      REQUIRE((encodeAuthorities(*record) == authorityBytes));
  }
}

}  // namespace trainfs::mds::key_table_test
