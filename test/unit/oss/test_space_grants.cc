// The space that an OST promises to clients that write behind.
#include <catch2/catch_test_macros.hpp>

#include "oss/store/space_gauge.h"

namespace trainfs::oss::space_grants_test {

const auto kStart = std::chrono::steady_clock::now();

TEST_CASE("the grants of many clients stay within the pool, and become even") {
  constexpr uint64_t kClients = 1000;
  const uint64_t pool = SpaceGrants::poolBytes(1024 * kGiB, 4096 * kGiB);
  SpaceGrants grants;
  std::vector<uint64_t> told(kClients);
  for (int round = 0; round < 3; ++round) {
    for (uint64_t client = 0; client < kClients; ++client) {
      if (round > 0) REQUIRE(grants.spend({client}, told[client]));
      told[client] = grants.renew({client}, pool, kStart);
      REQUIRE(grants.grantedBytes(kStart) <= pool);
    }
  }
  CHECK(std::ranges::min(told) == pool / (2 * kClients));
}

TEST_CASE("a grant holds when the space runs out, until it is spent or expires") {
  SpaceGrants grants;
  REQUIRE(grants.renew({1}, 4 * kMiB, kStart) == kMiB);
  CHECK(grants.renew({1}, 0, kStart) == 0);
  CHECK_FALSE(grants.spend({2}, 1));
  CHECK_FALSE(grants.spend({1}, kMiB + 1));
  CHECK(grants.spend({1}, kMiB / 2));
  CHECK(grants.grantedBytes(kStart) == kMiB / 2);
  CHECK(grants.grantedBytes(kStart + SpaceGrants::kKeptFor) == 0);
  CHECK_FALSE(grants.spend({1}, 1));
}

TEST_CASE("other writes must leave granted space alone") {
  Space space{};
  space.totalBytes = kGiB;
  space.availableBytes = 6 * kMiB;
  SpaceGauge gauge([&]() -> Result<Space> { return space; });
  const SpaceGauge::Claim claim(gauge, 2 * kMiB, kStart);
  CHECK_FALSE(gauge.endangersGrants(kStart));
  REQUIRE(gauge.grants.renew({1}, 16 * kMiB, kStart) == 4 * kMiB);
  CHECK(gauge.endangersGrants(kStart));
}

}  // namespace trainfs::oss::space_grants_test
