// How the replica table routes requests for the fragments of a parity group.
#include <catch2/catch_test_macros.hpp>
#include <cerrno>
#include <chrono>
#include <cstdint>

#include "client/oss/ost_health.h"
#include "client/oss/replica_table.h"
#include "trainfs/protocol/chain.h"
#include "trainfs/protocol/cluster_map.h"
#include "trainfs/protocol/fragments.h"

namespace trainfs::client {

TEST_CASE("a request for a fragment goes to its serving member, or fails", "[parity]") {
  const ChainId group = parityGroup({.data = 4, .parity = 2}, 1);
  ClusterMap map;
  ChainRow& row = map.chains.emplace_back(ChainRow{.id = group, .epoch = 1});
  for (uint8_t i = 0; i < 6; ++i) {
    OstAddress& ost = map.osts.emplace_back();
    ost.index = 15U - i;
    ost.active = true;
    ost.ports = {1};
    row.members.push_back(
        {.ost = ost.index, .state = MemberState::kServing, .complete = true, .fragment = i});
  }
  ReplicaTable table({});
  const auto now = std::chrono::steady_clock::now();
  const auto route = [&](uint32_t fragment) {
    Request request;
    request.chain = group;
    request.slices.push_back({.object = fragmentId({}, fragment)});
    const bool waits = table.choose(request, now).has_value();
    return waits ? -request.replica.failure : static_cast<int>(request.ost);
  };
  CHECK(route(2) == 0);  // it waits for the row

  table.setMap(map);
  CHECK(route(2) == 13);
  CHECK(route(5) == 10);
  CHECK(table.servingCopies(0, group).size() == 6);
  CHECK(table.serving(group).count == 0);

  row.epoch = 2;
  row.members[0].state = row.members[1].state = MemberState::kOffline;
  map.osts[1].active = false;
  map.osts[1].lost = true;
  table.setMap(map);
  CHECK(route(0) == -EHOSTDOWN);
  CHECK_FALSE(table.isDown(0, group));

  map.osts[2].active = false;
  table.setMap(map);
  CHECK(table.isDown(0, group));
  uint32_t probes = 0;
  const GroupState state = table.groupState(0, group, probes);
  CHECK(state[0] == FragmentState::kDown);
  CHECK(state[1] == FragmentState::kLost);
  CHECK(state[2] == FragmentState::kSuspect);
  CHECK(state[3] == FragmentState::kReady);

  // A new member has no data, unless the whole group is suspended.
  for (ChainMember& member : row.members) {
    member = {.ost = member.ost, .isNew = true, .fragment = member.fragment};
    ++row.epoch;
    table.setMap(map);
    if (member.fragment == 4) CHECK(table.groupState(0, group, probes)[3] == FragmentState::kLost);
  }
  CHECK(table.groupState(0, group, probes)[3] == FragmentState::kDown);
}

TEST_CASE("only a rare failure is probed at once", "[parity]") {
  using std::chrono::seconds;
  OstHealth health;
  auto now = OstHealth::TimePoint(std::chrono::hours(1));
  const auto failsAndRecovers = [&](seconds later) {
    now += later;
    REQUIRE(health.failedWithEarlyProbe(now, now));
    const bool isEarly = health.isProbeDue(now);
    CHECK(health.isProbeDue(now + seconds(1)));
    health.succeeded(now + seconds(1), now + seconds(1), seconds(0), seconds(0));
    return isEarly;
  };
  CHECK(failsAndRecovers(seconds(0)));
  CHECK_FALSE(failsAndRecovers(seconds(2)));
  CHECK(failsAndRecovers(seconds(10)));
}

}  // namespace trainfs::client
