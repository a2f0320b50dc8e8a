#include <catch2/catch_test_macros.hpp>

#include "striping/layout.h"
#include "striping/pools.h"

namespace trainfs::pools_test {

using namespace trainfs::striping;

const std::vector<Pool> kPools = {{"empty", {}}, {"flash", {1, 3}}};

Layout inPool(const std::string& pool) {
  Layout layout = defaultLayout();
  layout.components[0].pool = pool;
  layout.components[0].stripeCount = kStripeCountAll;
  return layout;
}

// Only those of the pool "flash" are eligible.
std::vector<OstSpace> someOsts() {
  std::vector<OstSpace> osts;
  for (uint32_t i = 0; i < 4; ++i) {
    osts.push_back({i, true, 100 * kGiB, 50 * kGiB});
    osts.back().eligible = i % 2 == 1;
  }
  return osts;
}

TEST_CASE("a layout keeps to its pool") {
  REQUIRE(place(inPool("flash"), someOsts(), 0)->components[0].chains ==
          std::vector<ChainId>{{1}, {3}});
}

TEST_CASE("a full pool is no reason to use others, one that is away is waited for") {
  auto osts = someOsts();
  osts[1].availableBytes = osts[3].availableBytes = 0;
  REQUIRE(place(inPool("flash"), osts, 0).errnoOrZero() == ENOSPC);
  REQUIRE(Placer(osts).anyServes());
  osts[1].active = osts[3].active = false;
  REQUIRE(!Placer(osts).anyServes());
  REQUIRE(place(inPool("flash"), osts, 0)->components[0].chains.empty());
}

TEST_CASE("what is wrong with a layout's pool is said") {
  REQUIRE(checkPools(inPool(""), kPools) == "");
  REQUIRE(checkPools(inPool("flash"), kPools) == "");
  REQUIRE(checkPools(inPool("gone"), kPools) == "pool 'gone' does not exist");
  REQUIRE(checkPools(inPool("empty"), kPools) == "pool 'empty' has no OSTs");
  auto layout = inPool("flash");
  layout.components[0].stripeOffset = 3;
  REQUIRE(checkPools(layout, kPools) == "");
  layout.components[0].ostList = {1, 2};
  REQUIRE(checkPools(layout, kPools) == "pool 'flash' does not contain OST 2");
}

}  // namespace trainfs::pools_test
