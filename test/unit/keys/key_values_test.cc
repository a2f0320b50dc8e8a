// The times and users that `tfs key` accepts.
#include <catch2/catch_test_macros.hpp>
#include <ctime>

#include "admin/services/key_client.h"
#include "lib/cpp/seed.h"
#include "tfs/keys/key_values.h"

namespace trainfs::tfs::key_values_test {

TEST_CASE("an expiry is a duration, a date or a time") {
  constexpr int64_t kNow = 1'800'000'000, kNoon = 1'896'091'200;  // 2030-01-31T12:00:00Z
  CHECK(parseExpiry("Never", kNow) == 0);
  CHECK(parseExpiry("90s", kNow) == kNow + 90);
  CHECK(parseExpiry("+1.5h", kNow) == kNow + 5400);
  CHECK(parseExpiry("2 years", kNow) == kNow + 730 * 86400);
  CHECK(parseExpiry("30 days", kNow) == kNow + 30 * 86400);
  for (const char* text :
       {"2030-01-31T12:00:00Z", "2030-01-31 12:00 UTC", "2030-01-31t13:00+01",
        "2030-01-31T06:30:00.123-05:30", "2030-01-31 14:00:00 +0200", "@1896091200"})
    CHECK(parseExpiry(text, kNow) == kNoon);
  std::tm midnight{.tm_mday = 31, .tm_year = 130, .tm_isdst = -1};
  CHECK(parseExpiry("2030-01-31", kNow) == std::mktime(&midnight));
  for (const char* text : {"", "30", "0s", "-1h", "6M", "2030", "2030-02-30", "2030-13-01",
                           "31.01.2030", "01/02/2030", "2030-01-31T24:00", "2030-01-31T12:00 CET",
                           "2030-01-31T12", "2020-01-01", "@5", "@99999999999999"}) {
    INFO(text);
    CHECK_THROWS_AS(parseExpiry(text, kNow), Failure);
  }
}

TEST_CASE("a printed expiry is read back, and a changed one is refused or in the future") {
  const uint64_t seed = test::testSeed();
  INFO("replay with TRAINFS_SEED=" << seed);
  std::mt19937_64 random(seed);
  for (int round = 0; round < 2000; ++round) {
    const auto time = static_cast<int64_t>(2 + random() % 250'000'000'000);
    auto text = formatKeyTime(time);
    REQUIRE(parseExpiry(text, 1) == time);
    text[random() % text.size()] = static_cast<char>(random());
    text.resize(text.size() - random() % 2 * (random() % text.size()));
    int64_t parsed = 2;
    try {
      parsed = parseExpiry(text, 1);
    } catch (const Failure& refusal) {
      REQUIRE(std::string_view(refusal.what()).starts_with("--expires"));
    }
    REQUIRE(parsed > 1);
  }
}

TEST_CASE("the user of a key gets no group that was not asked for") {
  CHECK(parseKeyUser("4000000000", {}, {}) == auth::User{4000000000, auth::kNobody, {}});
  CHECK(parseKeyUser("root", "7", "9, 8,9") == auth::User{0, 7, {8, 9}});
  CHECK(parseKeyUser("0", "7", "") == auth::User{0, 7, {}});
  CHECK(parseKeyUser("4000000000", "root", "root") == auth::User{4000000000, 0, {0}});
  for (const char* user : {"", "-1", "4294967295", "4294967296", "no such user"})
    CHECK_THROWS_AS(parseKeyUser(user, {}, {}), Failure);
  CHECK_THROWS_AS(parseKeyUser("7", {}, "1,,2"), Failure);
}

}  // namespace trainfs::tfs::key_values_test
