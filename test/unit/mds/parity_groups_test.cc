// The state table of parity groups, and MDT0's decisions about them.
#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <chrono>
#include <cstdint>
#include <map>
#include <random>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "mds/cluster/chains/adoption.h"
#include "mds/cluster/chains/group_transitions.h"
#include "mds/cluster/chains/supervisor.h"
#include "protocol/group_rows.h"
#include "striping/code_rule.h"

namespace trainfs::mds::chains::parity_groups_test {

using namespace std::chrono_literals;

constexpr ParityCode kCode{.data = 4, .parity = 2};
constexpr ChainId kGroup = parityGroup(kCode, 0);

Presence presenceOf(uint32_t ost) {
  return {.ost = ost, .ostVerifier = 1, .incarnation = 1};
}

std::vector<Presence> firstOsts(uint32_t count) {
  std::vector<Presence> osts;
  for (uint32_t ost = 0; ost < count; ++ost) osts.push_back(presenceOf(ost));
  return osts;
}

ChainReport resynced(const ChainRow& row) {
  return {.chain = row.id, .epoch = row.epoch, .kind = ChainReport::Kind::kResynced};
}

// One letter per member: Serving, sYncing, Offline.
std::string statesOf(const ChainRow& row) {
  std::string letters;
  for (const auto& member : row.members) letters += "SYOL"[static_cast<int>(member.state)];
  return letters;
}

// Each OST is on a node of its own. `racks` has one letter per OST.
struct Groups {
  explicit Groups(std::string letters)
      : supervisor({}, 10s, [this] { return random(); }, now), racks(std::move(letters)) {
    for (uint32_t ost = 0; ost < racks.size(); ++ost) start(ost);
    supervisor.want("", kindOf(kGroup));
    pass(0s);
  }
  void start(uint32_t ost) {
    supervisor.locate(ost, "node" + std::to_string(ost), racks.substr(ost, 1));
    facts[ost] = {.registered = true, .totalBytes = 100 * kGiB, .availableBytes = 90 * kGiB};
    supervisor.observe(ost, facts[ost], now);
    supervisor.registered({.ost = ost, .ostVerifier = random(), .incarnation = random()}, now);
  }
  void stop(uint32_t ost) {
    facts[ost].registered = false;
    pass(11s);
  }
  void pass(Duration time) {
    now += time;
    for (const auto& [ost, each] : facts) supervisor.observe(ost, each, now);
    supervisor.step(now, false);
    for (const ChainRow& changed : supervisor.takeChanges())
      REQUIRE(decodeChainRow(encodeChainRow(changed)) == changed);
  }
  // Plays the OSTs' part in rebuilds. One that is full cannot finish.
  void heal(int rounds = 60) {
    for (int round = 0; round < rounds; ++round) {
      pass(1s);
      for (const auto& [id, each] : std::map(rows()))
        for (const auto& member : each.members)
          if (facts[member.ost].availableBytes > kGiB)
            supervisor.report(member.ost, resynced(each), now);
    }
  }
  const std::map<uint32_t, ChainRow>& rows() const { return supervisor.table().rows(); }
  const ChainRow& row() const { return supervisor.table().at(kGroup); }
  bool allWritable(int perRackMax) const {
    return std::ranges::all_of(rows(), [&](const auto& entry) {
      std::map<char, int> inRack;
      for (const auto& member : entry.second.members)
        if (++inRack[racks[member.ost]] > perRackMax) return false;
      return entry.second.isWritable();
    });
  }

  Instant now = 1000s;
  std::mt19937_64 random{1};
  Supervisor supervisor;
  std::string racks;
  std::map<uint32_t, OstFacts> facts;
};

TEST_CASE("a code needs a spare for every node", "[groups]") {
  const auto check = [](const std::string& racks) {
    std::vector<striping::NodeInRack> nodes;
    for (const char rack : racks)
      nodes.push_back({.node = std::to_string(nodes.size()), .rack = std::string(1, rack)});
    return striping::checkCode(kCode, nodes);
  };
  for (const char* racks : {"aaaaaaa", "aaabbbccc", "aabbccd"}) CHECK(check(racks).empty());
  for (const char* racks : {"aaaaaa", "aaabbbcc", "aaaaabbbbb"}) CHECK(!check(racks).empty());
}

TEST_CASE("a group's leaving member stays until a successor serves", "[groups]") {
  ChainRow row = group::create(kGroup, "", firstOsts(6), 7);
  REQUIRE(group::beginMove(row, 1, 6));
  REQUIRE(group::admit(row, presenceOf(6)));
  CHECK(statesOf(row) == "SSYSSSS");
  CHECK(!row.isWritable());
  const ChainReport stale = resynced(row);
  REQUIRE(group::stopped(row, 1));
  CHECK(!group::reported(row, 6, stale));
  CHECK(!group::finishMove(row, 1));
  REQUIRE(group::beginMove(row, 6, 7));
  CHECK(row.former == std::vector<uint32_t>{6});
  REQUIRE(group::admit(row, presenceOf(7)));
  REQUIRE(group::reported(row, 7, resynced(row)));
  REQUIRE(group::finishMove(row, 1));
  CHECK(row.isWritable());
  CHECK(row.holderOf(1)->ost == 7);
}

TEST_CASE("a group's new member needs enough fragments", "[groups]") {
  ChainRow row = group::create(kGroup, "", firstOsts(6), 7);
  group::wiped(row, 0);
  group::wiped(row, 1);
  REQUIRE(group::admit(row, presenceOf(0)));
  group::lost(row, 2);
  CHECK(!group::reported(row, 0, resynced(row)));
  CHECK(group::stopSourceless(row));
  CHECK(!group::admit(row, presenceOf(1)));
  CHECK(!group::serveRemains(row, firstOsts(6)));
  SECTION("the lost disk is found") {
    CHECK(group::admit(row, presenceOf(2)));
    CHECK(group::admit(row, presenceOf(1)));
    CHECK(statesOf(row) == "OYSSSS");
  }
  SECTION("it is replaced") {
    group::wiped(row, 2);
    CHECK(!group::serveRemains(row, firstOsts(2)));
    CHECK(group::serveRemains(row, firstOsts(6)));
    CHECK(row.isWritable());
    CHECK(row.members[0].isNew);
    CHECK(group::reported(row, 0, resynced(row)));
    CHECK(!row.members[0].isNew);
    CHECK(!group::reported(row, 0, resynced(row)));
  }
}

TEST_CASE("groups vary, and one is writable while OSTs are down", "[groups]") {
  Groups cluster("aaaaaaaaaaaa");
  CHECK(cluster.rows().size() <= 192);
  std::set<uint32_t> fragments;
  for (const uint32_t id : cluster.supervisor.table().chainsOf(0))
    fragments.insert(cluster.rows().at(id).find(0)->fragment);
  CHECK(cluster.supervisor.table().chainsOf(0).size() >= 32);
  CHECK(fragments.size() >= 4);
  for (const uint32_t ost : {0U, 2U, 3U, 7U, 8U, 11U}) cluster.stop(ost);
  CHECK(std::ranges::any_of(cluster.rows(), [](auto& each) { return each.second.isWritable(); }));
  CHECK(cluster.supervisor.force(kGroup, 1, cluster.now) == ForceResult::kIsGroup);
}

TEST_CASE("the rebuilds of an OST's fragments spread over the targets", "[groups]") {
  Groups cluster(std::string(20, 'a'));
  cluster.facts[0].lost = true;
  cluster.stop(0);
  cluster.pass(1s);
  std::map<uint32_t, uint32_t> moves;  // by target
  for (const auto& [id, row] : cluster.rows())
    for (const ChainMember& member : row.members)
      if (member.state == MemberState::kSyncing) ++moves[member.ost];
  CHECK(moves.size() == 19);
  for (const auto& [ost, count] : moves) CHECK(count <= 3);
}

TEST_CASE("each of nine nodes in three racks can be lost or drained", "[groups]") {
  Groups cluster("aaabbbccc");
  bool drains = false;
  SECTION("lost") {}
  SECTION("drained") {
    drains = true;
  }
  for (uint32_t ost = 0; ost < 9; ++ost) {
    if (drains) {
      cluster.supervisor.setConfig({.draining = {ost}});
    } else {
      cluster.facts[ost].lost = true;
      cluster.stop(ost);
    }
    // Each group has one legal target, which takes a few moves at a time.
    cluster.heal(static_cast<int>(cluster.supervisor.table().chainsOf(ost).size()));
    REQUIRE(cluster.supervisor.table().chainsOf(ost).empty());
    REQUIRE(cluster.allWritable(2));
    cluster.supervisor.setConfig({});
    cluster.start(ost);
  }
}

TEST_CASE("a group is rebuilt without a rack, and spread again with it", "[groups]") {
  Groups cluster("aaabbbccc");
  for (const uint32_t ost : {0U, 1U, 2U}) cluster.stop(ost);
  cluster.heal(5);
  CHECK(cluster.row().members.size() == 6);
  CHECK(cluster.row().margin() == 0);
  cluster.pass(10min);
  cluster.heal();
  CHECK(cluster.allWritable(3));
  for (const uint32_t ost : {0U, 1U, 2U}) cluster.start(ost);
  cluster.heal(100);
  CHECK(cluster.allWritable(2));
}

TEST_CASE("a rebuild leaves a target that dies or fills up", "[groups]") {
  Groups cluster("aaaaaaaaa");
  const uint32_t old = cluster.row().members[0].ost;
  cluster.facts[old].lost = true;
  cluster.stop(old);
  REQUIRE(statesOf(cluster.row()) == "OYSSSSS");
  const uint32_t target = cluster.row().members[1].ost;
  SECTION("dies") {
    cluster.stop(target);
    cluster.pass(10min);
  }
  SECTION("fills up") {
    cluster.facts[target].availableBytes = kGiB;
    cluster.pass(1s);
  }
  cluster.heal();
  CHECK(cluster.row().isWritable());
  CHECK(cluster.row().find(target) == nullptr);
}

TEST_CASE("an adopted group trusts only the OSTs that have reported", "[groups]") {
  ChainRow row = group::create(kGroup, "", firstOsts(6), 7);
  row.former = {8};
  ChainTable table;
  CHECK_FALSE(looksSuspended(publicRow(row)));
  CHECK(looksSuspended(publicRow(suspended(row))));
  table.load(suspended(row));
  Adoption adoption(table, 10s, 0s);
  for (uint32_t ost = 0; ost < 5; ++ost) adoption.report(ost, {row}, table, 0s);
  CHECK(adoption.takeDue(table, 1s).empty());
  const auto due = adoption.takeDue(table, 11s);
  REQUIRE(due.size() == 1);
  CHECK(statesOf(due[0]) == "SSSSSO");
  CHECK(due[0].members[5].isNew);
  CHECK(due[0].former.empty());
}

}  // namespace trainfs::mds::chains::parity_groups_test
