// MDT0's decisions about chains, with a clock that the test moves.
#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <map>
#include <set>
#include <string>
#include <vector>

#include "mds/cluster/chains/supervisor.h"

namespace trainfs::mds::chains::chain_supervisor_test {

using namespace std::chrono_literals;
using ReportKind = ChainReport::Kind;

constexpr ChainId kChain = replicatedChain(3, 0);
constexpr Duration kLeaseTerm = 10s;

// Each OST is on a node of its own. `racks` has one letter per OST.
struct Supervised {
  explicit Supervised(const std::string& racks, uint64_t chainsPerOst = 1)
      : supervisor({}, kLeaseTerm, [this] { return ++lastRandom; }, now), racks(racks) {
    config.parameters = {{"chains-per-ost", chainsPerOst}};
    supervisor.setConfig(config);
    for (uint32_t ost = 0; ost < racks.size(); ++ost) start(ost);
    supervisor.want("", 3);
    pass(0s);
  }
  void start(uint32_t ost, uint64_t verifier = 1) {
    supervisor.locate(ost, "node" + std::to_string(ost), racks.substr(ost, 1));
    facts[ost] = {.registered = true, .totalBytes = 100 * kGiB, .availableBytes = 90 * kGiB};
    supervisor.observe(ost, facts[ost], now);
    supervisor.registered({ost, verifier, ++lastRandom}, now);
  }
  void crash(uint32_t ost) {
    facts[ost].registered = false;
    facts[ost].leaseUntil = now + kLeaseTerm;
    pass(0s);
  }
  void pass(Duration time) {
    now += time;
    for (const auto& [ost, each] : facts) supervisor.observe(ost, each, now);
    supervisor.step(now, false);
  }
  void report(uint32_t sender, ReportKind kind, uint32_t suspect = 0) {
    supervisor.report(sender, {kChain, row().epoch, kind, suspect}, now);
  }
  // Plays the OSTs' part in resyncs and member moves.
  void heal(int rounds = 40) {
    for (int round = 0; round < rounds; ++round) {
      pass(1s);
      for (const auto& [id, each] : std::map(rows())) {
        if (each.head() == nullptr) continue;
        supervisor.report(each.head()->ost, {each.id, each.epoch, ReportKind::kResynced}, now);
        for (const auto& member : each.members)
          if (member.mustResign)
            supervisor.report(member.ost, {each.id, each.epoch, ReportKind::kResigned}, now);
      }
    }
  }
  const std::map<uint32_t, ChainRow>& rows() const { return supervisor.table().rows(); }
  const ChainRow& row() const { return supervisor.table().at(kChain); }
  // One letter per member: Serving, sYncing, Offline, Last.
  std::string states() const {
    std::string letters;
    for (const auto& member : row().members) letters += "SYOL"[static_cast<int>(member.state)];
    return letters;
  }
  size_t racksOf(const ChainRow& chain) const {
    std::set<char> used;
    for (const auto& member : chain.members) used.insert(racks[member.ost]);
    return used.size();
  }
  bool allHealthyIn(size_t rackCount) const {
    return std::ranges::all_of(rows(), [&](const auto& entry) {
      const ChainRow& chain = entry.second;
      return chain.allServe() && chain.members.size() == 3 && racksOf(chain) == rackCount;
    });
  }

  Instant now = 1000s;
  uint64_t lastRandom = 100;
  Supervisor supervisor;
  std::string racks;
  ClusterConfig config;
  std::map<uint32_t, OstFacts> facts;
};

TEST_CASE("chains span racks and load the OSTs evenly", "[chains]") {
  const Supervised three("aaaabbbbcccc", 8);
  CHECK(three.rows().size() == 96);
  CHECK(three.allHealthyIn(3));
  for (uint32_t ost = 0; ost < 12; ++ost) {
    CHECK(three.supervisor.table().chainsOf(ost).size() >= 22);
    CHECK(three.supervisor.table().chainsOf(ost).size() <= 26);
  }
  const Supervised two("aaabbb", 2);
  CHECK(two.allHealthyIn(2));
  for (const auto& [id, row] : two.rows())
    CHECK(two.racks[row.members[1].ost] == two.racks[row.members[2].ost]);
}

TEST_CASE("a draining OST leaves its chains, which never have fewer copies", "[chains]") {
  Supervised cluster("aabbcc", 4);
  cluster.config.draining = {1, 2};
  cluster.supervisor.setConfig(cluster.config);
  for (int round = 0; round < 40; ++round) {
    cluster.heal(1);
    for (const auto& [id, row] : cluster.rows()) REQUIRE(row.isRedundant());
  }
  CHECK(cluster.supervisor.table().chainsOf(1).empty());
  CHECK(cluster.supervisor.table().chainsOf(2).empty());
  CHECK(cluster.allHealthyIn(3));
}

TEST_CASE("a registered OST with a failed disk is dropped and rebuilt", "[chains]") {
  Supervised cluster("aabbcc");
  cluster.facts[0].diskFailed = true;
  cluster.heal();
  CHECK(cluster.states() == "OSS");
  cluster.pass(10min);
  cluster.heal();
  CHECK(cluster.supervisor.table().chainsOf(0).empty());
  CHECK(cluster.allHealthyIn(3));
}

TEST_CASE("failed disks serve until a healthy one has a complete copy", "[chains]") {
  Supervised cluster("abc");
  const auto setFailed = [&](size_t position, bool failed) {
    cluster.facts[cluster.row().members[position].ost].diskFailed = failed;
  };
  SECTION("all fail at once") {
    for (const size_t position : {0, 1, 2}) setFailed(position, true);
    cluster.heal();
    CHECK(cluster.states() == "SSS");
  }
  SECTION("one fails after the other") {
    for (const size_t position : {0, 1, 2}) {
      setFailed(position, true);
      cluster.heal();
    }
    CHECK(cluster.states() == "OOS");
  }
  setFailed(1, false);
  cluster.heal();
  CHECK(cluster.states() == "OSO");
  setFailed(0, false);
  setFailed(2, false);
  cluster.heal();
  CHECK(cluster.allHealthyIn(3));
}

TEST_CASE("a chain is rebuilt from a failed disk that has its last copy", "[chains]") {
  Supervised cluster("aaabbbccc");
  const auto members = cluster.row().members;
  for (const auto& member : members) {
    cluster.facts[member.ost].diskFailed = true;
    cluster.heal();
  }
  cluster.pass(10min);
  cluster.heal();
  CHECK(cluster.states() == "SSS");
  for (const auto& member : members) CHECK(cluster.row().find(member.ost) == nullptr);
}

TEST_CASE("a requested member move keeps the copies apart", "[chains]") {
  Supervised cluster("aabbcc");
  const uint32_t from = cluster.row().members[1].ost;
  const uint32_t other = cluster.row().members[2].ost;
  const auto move = [&](uint32_t old, uint32_t to) {
    return cluster.supervisor.moveMember(kChain, old, to, cluster.now);
  };
  // OST n ^ 1 is in the rack of OST n.
  CHECK(move(from ^ 1U, from) == MoveResult::kNoMember);
  CHECK(move(from, other) == MoveResult::kBadTarget);
  CHECK(move(from, 77) == MoveResult::kBadTarget);
  CHECK(move(from, other ^ 1U) == MoveResult::kTooClose);
  CHECK(move(from, from ^ 1U) == MoveResult::kStarted);
  CHECK(move(other, other ^ 1U) == MoveResult::kBusy);
  cluster.heal();
  CHECK(cluster.row().find(from) == nullptr);
  CHECK(cluster.row().find(from ^ 1U) != nullptr);
  CHECK(cluster.allHealthyIn(3));
}

TEST_CASE("members share a node only on request", "[chains]") {
  Supervised cluster("aa");
  cluster.supervisor.locate(2, "node0", "a");
  cluster.supervisor.registered({2, 1, 1}, cluster.now);
  cluster.pass(1s);
  CHECK(cluster.rows().empty());
  cluster.config.parameters.push_back({"copies-share-nodes", 1});
  cluster.supervisor.setConfig(cluster.config);
  cluster.pass(1s);
  CHECK(cluster.rows().size() == 3);
}

TEST_CASE("one step creates only a part of the chains of a large cluster", "[chains]") {
  const Supervised cluster(std::string(1000, 'a'), 8);
  CHECK(cluster.rows().size() > 100);
  CHECK(cluster.rows().size() < 500);
}

TEST_CASE("a member is dropped when its lease is over, and returns without delay", "[chains]") {
  Supervised cluster("abc");
  cluster.crash(1);
  cluster.report(0, ReportKind::kInterrupted);
  cluster.report(0, ReportKind::kUnreachable, 1);
  cluster.pass(kLeaseTerm - 1ms);
  CHECK(cluster.row().epoch == 1);
  CHECK(!cluster.row().members[1].mustResign);
  CHECK(!cluster.supervisor.wipe(1, cluster.now));
  cluster.pass(1ms);
  CHECK(cluster.states() == "SOS");
  cluster.start(1);
  CHECK(cluster.states() == "SYS");
  cluster.supervisor.resignedAll(1, cluster.now);
  cluster.pass(1s);
  CHECK(cluster.states() == "SOS");
}

TEST_CASE("a new leader counts every OST as leased for a term", "[chains]") {
  const Supervised before("abc");
  ChainTable table;
  table.load(before.row());
  Supervisor supervisor(std::move(table), kLeaseTerm, [] { return 7; }, 50s);
  for (const auto now : {59s, 60s}) {
    supervisor.observe(1, {.lost = true}, now);
    supervisor.step(now, true);
    CHECK(supervisor.table().at(kChain).members[1].serves() == (now < 60s));
  }
  CHECK(supervisor.table().at(kChain).members[1].isNew);
}

TEST_CASE("interruptions of a chain are spaced out, not forgotten", "[chains]") {
  Supervised cluster("abc");
  cluster.report(0, ReportKind::kInterrupted);
  cluster.report(0, ReportKind::kInterrupted);
  CHECK(cluster.row().epoch == 2);
  cluster.pass(kInterruptionPause);
  cluster.pass(kInterruptionPause);
  CHECK(cluster.row().epoch == 3);
}

TEST_CASE("a member that keeps resigning waits longer each time, then is replaced", "[chains]") {
  Supervised cluster("aaaa");
  const uint32_t flaky = cluster.row().members[2].ost;
  for (Duration backOff = kBackOffFirst; backOff < 8s; backOff *= 2) {
    cluster.report(flaky, ReportKind::kResigned);
    cluster.pass(backOff - 1ms);
    CHECK(cluster.states() == "SSO");
    cluster.pass(1ms);
    CHECK(cluster.states() == "SSY");
  }
  cluster.report(flaky, ReportKind::kResigned);
  cluster.pass(1s);
  cluster.pass(1min);
  CHECK(cluster.states() == "SSOY");
  cluster.report(0, ReportKind::kResynced);
  CHECK(cluster.states() == "SSS");
  CHECK(cluster.row().former == std::vector{flaky});
}

TEST_CASE("a head that reaches no other member resigns itself", "[chains]") {
  Supervised cluster("abc");
  cluster.report(0, ReportKind::kUnreachable, 1);
  cluster.report(1, ReportKind::kUnreachable, 2);
  CHECK(cluster.row().members[1].mustResign);
  CHECK(!cluster.row().members[2].mustResign);
  cluster.report(1, ReportKind::kResigned);
  cluster.report(0, ReportKind::kUnreachable, 2);
  CHECK(cluster.row().members[0].mustResign);
  CHECK(!cluster.row().members[2].mustResign);
}

TEST_CASE("a chain keeps its verifier if its last member never served alone", "[chains]") {
  Supervised cluster("abc");
  const uint64_t verifier = cluster.row().verifier;
  cluster.crash(1);
  cluster.crash(2);
  bool keeps = false;
  uint64_t ostVerifier = 1;
  SECTION("and the new head has only restarted") {
    keeps = true;
  }
  SECTION("but not if the new head has lost power") {
    ostVerifier = 2;
  }
  SECTION("or has resigned for a fault") {
    cluster.report(0, ReportKind::kResigned);
  }
  cluster.supervisor.resignedAll(0, cluster.now);
  cluster.pass(kLeaseTerm);
  REQUIRE(cluster.states() == "OOL");
  cluster.start(0, ostVerifier);
  cluster.pass(kLeaseTerm);
  CHECK(cluster.states() == "SOO");
  CHECK((cluster.row().verifier == verifier) == keeps);
}

TEST_CASE("a chain without a head prefers its last member", "[chains]") {
  Supervised cluster("abc");
  const uint64_t verifier = cluster.row().verifier;
  for (const uint32_t ost : {0, 1}) cluster.supervisor.resignedAll(ost, cluster.now);

  SECTION("which returns in time") {
    cluster.supervisor.resignedAll(2, cluster.now);
    cluster.pass(1h);
    cluster.start(0);
    cluster.pass(kLeaseTerm - 1ms);
    CHECK(cluster.states() == "OOL");
    cluster.start(2);
    CHECK(cluster.states() == "YOS");
    CHECK(cluster.row().verifier == verifier);
  }
  SECTION("but takes a complete one after a term") {
    cluster.supervisor.resignedAll(2, cluster.now);
    cluster.start(0);
    cluster.pass(kLeaseTerm);
    CHECK(cluster.states() == "SOO");
    CHECK(cluster.row().verifier != verifier);
  }
  SECTION("and a stale one only by force") {
    cluster.report(2, ReportKind::kActivate);
    cluster.supervisor.resignedAll(2, cluster.now);
    cluster.start(0);
    cluster.pass(1h);
    CHECK(cluster.states() == "OOL");
    CHECK(cluster.supervisor.force(kChain, 1, cluster.now) == ForceResult::kDown);
    CHECK(cluster.supervisor.force(kChain, 0, cluster.now) == ForceResult::kDone);
    CHECK(cluster.states() == "SOO");
  }
}

TEST_CASE("the copies of a dead rack are rebuilt elsewhere, and move back", "[chains]") {
  Supervised cluster("aabbcc", 4);
  cluster.crash(4);
  cluster.crash(5);
  cluster.pass(599s);
  for (const auto& [id, row] : cluster.rows()) CHECK(row.members.size() == 3);
  cluster.pass(1s);
  std::map<uint32_t, uint32_t> incoming;
  for (const auto& [id, row] : cluster.rows())
    for (const auto& member : row.members) incoming[member.ost] += member.isNew ? 1 : 0;
  for (uint32_t ost = 0; ost < 4; ++ost) CHECK(incoming[ost] == kMovesPerTargetMax);
  cluster.heal(10);
  CHECK(cluster.allHealthyIn(2));
  cluster.start(4);
  cluster.start(5);
  cluster.heal();
  CHECK(cluster.allHealthyIn(3));
}

TEST_CASE("a rebuild is held back with a reason", "[chains]") {
  const auto heldBackBy = [](Supervised& cluster, const char* reason) {
    cluster.pass(1h);
    return cluster.supervisor.heldBack().find(reason) != std::string::npos &&
           std::ranges::all_of(cluster.rows(),
                               [](const auto& entry) { return entry.second.members.size() == 3; });
  };
  Supervised small("abc");
  small.crash(2);
  CHECK(heldBackBy(small, "no OST can take over"));

  Supervised large("aaaaa");
  large.config.maintenance = {2};
  large.supervisor.setConfig(large.config);
  large.crash(2);
  CHECK(heldBackBy(large, "maintenance"));
  large.crash(3);
  large.crash(4);
  CHECK(heldBackBy(large, "more than half"));
}

TEST_CASE("a lost OST is rebuilt at once, and is not trusted when it is found", "[chains]") {
  for (const std::string racks : {"abc", "abcc"}) {
    Supervised cluster(racks);
    const uint32_t lost = cluster.row().members[2].ost;
    cluster.crash(lost);
    cluster.facts[lost].lost = true;
    cluster.pass(kLeaseTerm);
    cluster.start(lost);
    CHECK(cluster.states() == "SSY");
    CHECK(cluster.row().members[2].isNew);
    CHECK(!cluster.row().members[2].complete);
    CHECK((cluster.row().members[2].ost == lost) == (racks.size() == 3));
  }
}

TEST_CASE("a move whose target dies is reversed when the old member is back", "[chains]") {
  Supervised cluster("aaaa");
  const uint32_t old = cluster.row().members[2].ost;
  cluster.crash(old);
  cluster.pass(600s);
  REQUIRE(cluster.states() == "SSOY");
  cluster.crash(cluster.row().members[3].ost);
  cluster.pass(kLeaseTerm);
  cluster.start(old);
  cluster.heal(1);
  CHECK(cluster.states() == "SSSO");
  cluster.pass(600s);
  CHECK(cluster.states() == "SSS");
  CHECK(!cluster.row().members[2].leaving);
}

}  // namespace trainfs::mds::chains::chain_supervisor_test
