// Which chains a client with partial cluster maps asks for, and in how many calls.
#include <catch2/catch_test_macros.hpp>
#include <functional>
#include <utility>
#include <vector>

#include "client/oss/chain_demand.h"

namespace trainfs::client::chain_demand_test {

using Chains = std::vector<uint32_t>;

struct Asked {
  uint16_t mdt;
  Chains chains;
  std::function<void()> done;
};

ClusterMap partialMap(uint16_t mdt, const Chains& osts) {
  ClusterMap map{.mdt = mdt, .isPartial = true};
  for (const uint32_t index : osts) map.osts.push_back({.index = index});
  return map;
}

TEST_CASE("missing chains are asked for together, from the file's MDT and from MDT0") {
  std::vector<Asked> calls;
  calls.reserve(8);  // `done` adds calls while it runs
  ChainDemand demand([&](uint16_t mdt, Chains chains, std::function<void()> done) {
    calls.push_back({mdt, std::move(chains), std::move(done)});
  });
  demand.noteMap(partialMap(0, {1}));
  CHECK(demand.require(0, {1}));
  CHECK(calls.empty());

  for (const uint32_t chain : {2, 2, 3, 4}) CHECK(!demand.require(0, {chain}));
  REQUIRE(calls.size() == 1);
  demand.noteMap(partialMap(0, {2}));
  calls[0].done();
  REQUIRE(calls.size() == 2);
  CHECK(calls[1].chains == Chains{3, 4});
  calls[1].done();

  demand.noteMap(partialMap(1, {5}));
  REQUIRE(calls.size() == 3);
  CHECK((calls[2].mdt == 0 && calls[2].chains == Chains{5}));
  CHECK(!demand.require(1, {5}));
  CHECK(!demand.require(1, {2}));
  CHECK(calls.back().mdt == 1);

  demand.noteMap(ClusterMap{});
  CHECK(demand.require(1, {5}));
  CHECK(demand.await(0, {99}, {}));
}

}  // namespace trainfs::client::chain_demand_test
