// Who may query what through a mount, and the limits on it.
#include <capnp/message.h>
#include <capnp/serialize.h>

#include <catch2/catch_get_random_seed.hpp>
#include <catch2/catch_test_macros.hpp>
#include <random>
#include <string>
#include <vector>

#include "fuse_client/relay/relay.h"
#include "mds.capnp.h"

namespace trainfs::client::relay_test {

struct Fixture {
  Relay::Clock::time_point now = Relay::Clock::now();
  std::vector<ToolQuery> queries;
  std::vector<Answer<std::string>> answers;
  Relay relay{{.query =
                   [this](ToolQuery query, Answer<std::string> answer) {
                     queries.push_back(query);
                     answers.push_back(std::move(answer));
                   },
               .now = [this] { return now; }}};

  // Every user has the groups 0x20 and 0x21.
  Result<std::string> get(const std::string& suffix, uint32_t uid = 0x10) {
    return relay.attribute(suffix, {uid, [uid] { return Identity{uid, 0x20, {0x21}}; }});
  }
  // Returns the errno, and fails the call to the MDS if there is one.
  int tryQuery(const std::string& suffix, uint32_t uid = 0x10) {
    const size_t before = answers.size();
    const int error = get(suffix, uid).errnoOrZero();
    if (answers.size() > before) answers.back()(Errno(EIO));
    return error;
  }
};

TEST_CASE("a user may query only the own quotas and single projects") {
  Fixture mount;
  for (const char* own : {"0.10.1", "1.20.1", "1.21.1", "2.7.1", "0.0.0"})
    CHECK(mount.tryQuery(std::string(".quotas.0.") + own) == 0);
  for (const char* other : {"0.11.1", "0.20.1", "1.10.1", "0.10.2", "2.0.1000"}) {
    CHECK(mount.tryQuery(std::string(".quotas.0.") + other) == EPERM);
    CHECK(mount.tryQuery(std::string(".quotas.0.") + other, 0) == 0);
  }
  for (const char* malformed : {".quotas.0.0.100000010.1", ".quotas.0.3.1.1", ".quotas.0.0.10",
                                ".status.10000", ".status.-1", ".status.0.", "x"})
    CHECK(mount.tryQuery(malformed) == EINVAL);
}

TEST_CASE("a reply holds no record of another ID, and only its user gets it") {
  Fixture mount;
  const auto page = ".reply." + *mount.get(".quotas.0.0.10.1") + ".0";
  CHECK(mount.get(page).errnoOrZero() == EINPROGRESS);
  capnp::MallocMessageBuilder message;
  auto results = message.initRoot<rpc::Mds::QuotasResults>();
  results.setGraceBytesSeconds(5);
  results.initQuotas(1)[0].setId(0x11);
  auto words = capnp::messageToFlatArray(message);
  mount.answers.back()(std::string(words.asChars().begin(), words.asChars().size()));

  CHECK(mount.get(page, 0x11).errnoOrZero() == ENOENT);
  const auto bytes = *mount.get(page);
  REQUIRE(bytes.size() <= words.asChars().size());
  bytes.copy(words.asChars().begin(), bytes.size());
  capnp::FlatArrayMessageReader reader(words);
  CHECK(reader.getRoot<rpc::Mds::QuotasResults>().getQuotas().size() == 0);
  CHECK(reader.getRoot<rpc::Mds::QuotasResults>().getGraceBytesSeconds() == 5);
}

TEST_CASE("a status is shared only by queries for the same sections") {
  Fixture mount;
  const auto summary = *mount.get(".status.0.0");
  CHECK(*mount.get(".status.0.0", 0x11) == summary);
  CHECK(*mount.get(".status.0.4") != summary);
  CHECK(mount.get(".status.0.10").errnoOrZero() == EINVAL);
}

TEST_CASE("users share a large status, which arrives in pages and expires") {
  Fixture mount;
  const auto ticket = *mount.get(".status.0");
  CHECK(*mount.get(".status.0", 0x11) == ticket);
  REQUIRE(mount.answers.size() == 1);
  mount.answers.back()(std::string(Relay::kPageBytes, 'a') + "b");
  CHECK(mount.get(".reply." + ticket + ".0", 0x11)->size() == Relay::kPageBytes);
  CHECK(*mount.get(".reply." + ticket + ".f000") == "b");
  CHECK(mount.get(".reply." + ticket + ".f001")->empty());

  for (uint32_t uid = 1; uid < 1000; ++uid) REQUIRE(mount.tryQuery(".status.0", uid) == 0);
  CHECK(mount.queries.size() == Relay::kStatusRate.burst);
  mount.now += 2 * Relay::kReplyLifetime;
  mount.relay.dropOld();
  CHECK(mount.get(".reply." + ticket + ".0").errnoOrZero() == ENOENT);
}

TEST_CASE("the relay drops the oldest replies at its memory limit") {
  Fixture mount;
  const auto first = *mount.get(".status.0");
  const auto second = *mount.get(".status.1");
  for (const auto& answer : mount.answers) answer(std::string(Relay::kStoredBytesMax / 2 + 1, 'a'));
  CHECK(mount.get(".reply." + first + ".0").errnoOrZero() == ENOENT);
  CHECK(mount.get(".reply." + second + ".0").ok());
}

TEST_CASE("one user cannot use up the relay, and many cannot flood the MDS") {
  Fixture mount;
  const std::string query = ".quotas.0.2.7.1";
  SECTION("by rate") {
    while (mount.tryQuery(query) == 0) REQUIRE(mount.queries.size() <= Relay::kUserRate.burst);
    CHECK(mount.tryQuery(query, 0x11) == 0);
    mount.now += Relay::kUserRate.interval;
    CHECK(mount.tryQuery(query) == 0);
    CHECK(mount.tryQuery(query) == EAGAIN);
    for (uint32_t uid = 100; uid < 1000; ++uid) mount.tryQuery(query, uid);
    CHECK(mount.queries.size() ==
          Relay::kTotalRate.burst + Relay::kUserRate.interval / Relay::kTotalRate.interval);
  }
  SECTION("while the MDS does not reply") {
    for (int i = 0; i < 10; ++i) (void)mount.get(query);
    CHECK(mount.queries.size() == Relay::kInFlightPerUserMax);
    for (uint32_t uid = 100; uid < 200; ++uid) (void)mount.get(query, uid);
    CHECK(mount.queries.size() == Relay::kInFlightMax);
  }
}

TEST_CASE("no attribute name makes the relay query another user") {
  std::mt19937 random(Catch::getSeed());
  const std::vector<std::string> verbs = {".quotas.0", ".quotas.0.0", ".status", ".reply"};
  const std::vector<std::string> parts = {".0", ".1",  ".10", ".11", ".100000010",
                                          ".",  ".-1", "0",   "x",   ".10000000000000010"};
  Fixture mount;
  for (int round = 0; round < 20'000; ++round) {
    auto name = verbs[random() % verbs.size()];
    for (auto count = random() % 5; count > 0; --count) name += parts[random() % parts.size()];
    mount.now += std::chrono::seconds(1);
    mount.tryQuery(name);
  }
  REQUIRE(!mount.queries.empty());
  for (const auto& query : mount.queries)
    if (query.method == ToolQuery::Method::kQuotas && query.quotaKind == 0 && query.most != 0)
      REQUIRE((query.first == 0x10 && query.most == 1));
}

}  // namespace trainfs::client::relay_test
