// The findings about keys, at times and sizes that real servers are slow to produce.
#include <catch2/catch_test_macros.hpp>

#include "admin/health/key_health.h"

namespace trainfs::tfs::key_health_test {

constexpr int64_t kHour = 3600, kDay = 24 * kHour, kStart = 1'800'000'000;

KeyFacts factsWithOneKey(int64_t lifetime) {
  return {.keys = {{.key = {.name = "nodes", .id = 5, .expires = kStart + lifetime},
                    .created = kStart}},
          .peers = {{.kind = "client", .name = "gpu1", .host = "a", .keyId = 5, .generation = 1}}};
}

// -1: there is no finding.
int severityAt(KeyFacts facts, int64_t secondsLeft) {
  facts.nowSeconds = facts.keys[0].key.expires - secondsLeft;
  const auto findings = diagnoseKeys("mds:/fs", facts);
  return findings.empty() ? -1 : stateOf(findings);
}

TEST_CASE("the severity of an expiry rises as it nears") {
  auto facts = factsWithOneKey(90 * kDay);
  CHECK(severityAt(facts, 15 * kDay) == -1);
  CHECK(severityAt(facts, 13 * kDay) == 0);
  CHECK(severityAt(facts, 23 * kHour) == 1);
  SECTION("a session that is not connected counts") {
    facts.peers = {{.kind = "client", .name = "gpu1", .keyId = 5}};
    CHECK(severityAt(facts, kHour) == 1);
  }
  SECTION("a rotation that keeps the expiry does not silence it") {
    facts.keys[0].key.generation = facts.peers[0].generation = 2;
    facts.keys[0].previousUntil = facts.keys[0].key.expires;
    CHECK(severityAt(facts, 13 * kDay) == 0);
    CHECK(severityAt(facts, 20 * kHour) == 1);
  }
  SECTION("a person's key stays a notice") {
    facts.keys[0].key.user.emplace();
    CHECK(severityAt(facts, 60) == 0);
  }
  SECTION("an unused key is named only if it is not a client key") {
    facts.peers.clear();
    CHECK(severityAt(facts, 60) == -1);
    facts.keys[0].key.role = auth::Role::kAdmin;
    CHECK(severityAt(facts, 60) == 0);
    CHECK(severityAt(facts, -2 * kDay) == -1);
  }
}

TEST_CASE("a key that is renewed every day is quiet until a renewal is missed") {
  auto facts = factsWithOneKey(30 * kDay);
  ListedKey& listed = facts.keys[0];
  listed.key.role = auth::Role::kAdmin;
  listed.key.generation = facts.peers[0].generation = 29;
  CHECK(severityAt(facts, kDay) == -1);
  CHECK(severityAt(facts, 6 * kHour) == 0);
  CHECK(severityAt(facts, kHour) == 1);
}

TEST_CASE("the findings are bounded for thousands of keys and nodes") {
  KeyFacts facts{.nowSeconds = kStart};
  for (uint32_t i = 0; i < 4000; ++i) {
    const auto name = std::to_string(i);
    facts.keys.push_back({.key = {.name = "key" + name, .id = i + 2, .expires = kStart + kDay - i},
                          .created = kStart - (90 * kDay)});
    for (const uint64_t key : {i + 2, 4001U})
      facts.peers.push_back({"client", std::string(4096, 'n'), name, "", key, 1});
    facts.refused.push_back({.host = name, .name = "gone" + name, .keyId = 9000 + i});
  }
  const auto findings = diagnoseKeys("mds:/fs", facts);
  REQUIRE(findings.size() == 2 * (kKeyFindingsMax + 1));
  for (const auto& finding : findings) CHECK(finding.cause.size() < 1200);
  const auto& first = findings.front();
  CHECK(first.target == "client key 'key3999'");
  CHECK(first.cause.find("on 4000 nodes") != std::string::npos);
  CHECK(findings.back().cause.starts_with("3980 more keys"));
}

TEST_CASE("a dead key cannot keep the file system degraded") {
  auto facts = factsWithOneKey(kDay);
  facts.peers.clear();
  facts.keys[0].expired = true;
  facts.refused = {{.host = "a", .name = "nodes", .keyId = 5, .generation = 1}};
  CHECK(severityAt(facts, -kHour) == 1);
  CHECK(severityAt(facts, -2 * kDay) == 0);
  facts.keys[0].revoked = kStart;
  CHECK(severityAt(facts, -kHour) == 0);
}

}  // namespace trainfs::tfs::key_health_test
