#include "mds/state/settings/cluster_config.h"

#include "fixture.h"
#include "mds/state/model/keys.h"

namespace trainfs::mds::cluster_config_test {

using Osts = std::vector<uint32_t>;

TEST_CASE("pools are made, filled, emptied and destroyed", "[mds]") {
  ClusterConfig config;
  auto change = [&](PoolChange change, const std::string& name, const Osts& osts = {}) {
    return changePool(config, name, change, osts).error;
  };
  CHECK(change(PoolChange::kMake, "slow") == 0);
  CHECK(change(PoolChange::kMake, "flash") == 0);
  CHECK(change(PoolChange::kMake, "flash") == EEXIST);
  for (auto name : {"", "none", "a.b", "a b", "sixteen-letters-"})
    CHECK(change(PoolChange::kMake, name) == EINVAL);
  CHECK(change(PoolChange::kAdd, "none", {1}) == ENOENT);
  CHECK(change(PoolChange::kAdd, "flash", {7, 1, 7}) == 0);
  CHECK(change(PoolChange::kAdd, "flash", {3, 1}) == 0);
  CHECK(change(PoolChange::kAdd, "flash", {3, 1}) == EEXIST);
  CHECK(config.pools == std::vector<Pool>{{"flash", {1, 3, 7}}, {"slow", {}}});
  CHECK(change(PoolChange::kDestroy, "flash") == ENOTEMPTY);
  CHECK(change(PoolChange::kRemove, "flash", {2}) == ENOENT);
  CHECK(change(PoolChange::kRemove, "flash", {7, 2, 1}) == 0);
  CHECK(change(PoolChange::kRemove, "flash", {3}) == 0);
  CHECK(change(PoolChange::kDestroy, "flash") == 0);
  CHECK(change(PoolChange::kDestroy, "flash") == ENOENT);
  CHECK(config.pools == std::vector<Pool>{{"slow", {}}});
}

TEST_CASE("the pools have a limit together", "[mds]") {
  ClusterConfig config;
  Osts many;
  for (uint32_t i = 0; i < kPoolMembersMax; ++i) many.push_back(i);
  REQUIRE(changePool(config, "all", PoolChange::kMake, {}).error == 0);
  REQUIRE(changePool(config, "one", PoolChange::kMake, {}).error == 0);
  CHECK(changePool(config, "all", PoolChange::kAdd, many).error == 0);
  CHECK(changePool(config, "one", PoolChange::kAdd, {0}).error == E2BIG);
  CHECK(decodeClusterConfig(encodeClusterConfig(config)) == config);
}

TEST_CASE("parameters are set within their bounds, and taken back", "[mds]") {
  ClusterConfig config;
  CHECK(setParameter(config, "none", 1).error == ENOENT);
  CHECK(setParameter(config, "evict-after", 0).error == ERANGE);
  CHECK(setParameter(config, "qos-threshold-rr", 20).error == 0);
  CHECK(setParameter(config, "evict-after", 20).error == 0);
  CHECK(setParameter(config, "evict-after", 30).error == 0);
  CHECK(config.parameters == std::vector<Parameter>{{"evict-after", 30}, {"qos-threshold-rr", 20}});
  CHECK(config.valueOf(kEvictAfter, 60) == 30);
  CHECK(setParameter(config, "evict-after", std::nullopt).error == 0);
  CHECK(setParameter(config, "evict-after", std::nullopt).error == 0);
  CHECK(config.valueOf(kEvictAfter, 60) == 60);
}

TEST_CASE("the configuration has version 3 only while it needs it", "[mds]") {
  ClusterConfig config{.version = 1, .pools = {{"flash", {1}}}, .parameters = {{"copies", 2}}};
  CHECK(encodeClusterConfig(config)[0] == 1);
  config.maintenance = {1, 4};
  CHECK(encodeClusterConfig(config)[0] == 3);
  CHECK(decodeClusterConfig(encodeClusterConfig(config)) == config);
  config.maintenance.clear();
  config.pools[0].copies = 2;
  config.lostTargets = {{1, "uuid"}};
  CHECK(decodeClusterConfig(encodeClusterConfig(config)) == config);
}

TEMPLATE_TEST_CASE("of two changes at the same moment none is lost", "[mds]", MemStore, LmdbStore) {
  Fixture<TestType> fs;
  CHECK(clusterConfig(*fs.view()) == ClusterConfig());
  ClusterConfig first{.version = 1, .pools = {{"a", {}}}, .parameters = {}};
  ClusterConfig second{.version = 1, .pools = {{"b", {}}}, .parameters = {}};
  CHECK(fs.error(ConfigureOp{encodeClusterConfig(first)}) == 0);
  CHECK(fs.error(ConfigureOp{encodeClusterConfig(second)}) == EAGAIN);
  CHECK(clusterConfig(*fs.view()) == first);
  second.version = 2;
  CHECK(fs.error(ConfigureOp{encodeClusterConfig(second)}) == 0);
  CHECK(clusterConfig(*fs.view()) == second);
}

TEST_CASE("another MDT takes over whatever MDT0 has", "[mds]") {
  MemStore store;
  auto txn = store.begin();
  format(*txn, "trainfs", 3, {1000, 0});
  for (uint64_t version : {7, 5}) {
    ClusterConfig config{.version = version, .pools = {{"a", {1}}}, .parameters = {}};
    CHECK(apply({.op = ConfigureOp{encodeClusterConfig(config)}}, *txn).error == 0);
    CHECK(clusterConfig(*txn) == config);
  }
}

TEST_CASE("a damaged configuration is refused", "[mds]") {
  auto good = encodeClusterConfig(
      {.version = 3, .pools = {{"a", {1, 2}}}, .parameters = {{"evict-after", 60}}});
  CHECK(decodeClusterConfig(good).pools[0].osts == Osts{1, 2});
  for (size_t length = 0; length < good.size(); ++length)
    CHECK_THROWS_AS(decodeClusterConfig(good.substr(0, length)), kj::Exception);
  good[0] = 2;
  CHECK_THROWS_AS(decodeClusterConfig(good), kj::Exception);
}

TEST_CASE("pool changes keep the tiers intact", "[mds]") {
  ClusterConfig config{.pools = {{"hdd", {1}}, {"nvme", {}}, {"plain", {}}},
                       .tiers = {{"hdd", Tier::kCold}, {"nvme", Tier::kHot}}};
  CHECK(changePool(config, "nvme", PoolChange::kAdd, {0, 1}).error == EINVAL);
  CHECK(changePool(config, "nvme", PoolChange::kDestroy, {}).error == EBUSY);
  CHECK(changePool(config, "nvme", PoolChange::kAdd, {0}).error == 0);
  CHECK(changePool(config, "plain", PoolChange::kAdd, {0, 1}).error == 0);
}

}  // namespace trainfs::mds::cluster_config_test
