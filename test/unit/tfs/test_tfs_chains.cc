// How tfs presents replicated data: the health of chains, getstripe and find.
#include <dirent.h>

#include <catch2/catch_test_macros.hpp>

#include "admin/health/replication.h"
#include "striping/placement.h"
#include "tfs/find/find_tests.h"
#include "tfs/layout/layout_format.h"

namespace trainfs::tfs::chains_test {

constexpr ChainId kChain = replicatedChain(3, 17);

// Four OSTs on four nodes, and one chain on the first three.
ClusterStatus replicatedCluster() {
  ClusterStatus status{.fsname = "trainfs", .featureLevel = kLevelReplication};
  status.chains = {{.id = kChain, .epoch = 1}};
  for (uint32_t ost = 0; ost < 4; ++ost) {
    const auto number = std::to_string(ost);
    status.osts.push_back({.index = ost, .node = "n" + number, .active = true});
    if (ost < 3) status.chains[0].members.push_back({ost, MemberState::kServing, true});
  }
  return status;
}

void lose(ClusterStatus& status, uint32_t ost) {
  status.osts[ost].active = false;
  status.config.lostTargets.push_back({ost, ""});
  *status.chains[0].find(ost) = {.ost = ost, .isNew = true};
}

Layout replicatedLayout() {
  Layout layout{1, {Component{}}};
  striping::setChains(layout.components[0], {kChain});
  return layout;
}

TEST_CASE("each state of a chain makes one finding") {
  auto status = replicatedCluster();
  auto& members = status.chains[0].members;
  auto expect = [&](const std::string& kind, Severity severity, size_t pending) {
    const auto findings = diagnoseReplication({.source = "mds:/trainfs"}, status);
    REQUIRE(findings.size() == 1);
    CHECK(findings[0].kind == kind);
    CHECK(findings[0].severity == severity);
    CHECK(summarizeReplication(status).pending() == pending);
    return findings[0];
  };
  REQUIRE(diagnoseReplication({}, status).empty());
  SECTION("OSTs go down before MDT0 drops them") {
    status.osts[0].active = false;
    status.osts[0].downSeconds = 60;
    CHECK(expect("chains_degraded", Severity::kDegraded, 1).remedy.find("in 9m") !=
          std::string::npos);
    status.osts[1].active = false;
    expect("chains_read_only", Severity::kDegraded, 1);
    status.osts[2].active = false;
    expect("chains_unavailable", Severity::kUnavailable, 1);
  }
  SECTION("a member catches up") {
    members[1].state = MemberState::kSyncing;
    status.resyncs = {{.objectsDone = 25, .objectsTotal = 100, .bytesSent = kGiB, .seconds = 30}};
    CHECK(expect("chains_rebuilding", Severity::kDegraded, 1)
              .cause.ends_with("25 of 100 objects (25%), 1.0 GiB sent, about 1m30s left"));
  }
  SECTION("a move has not finished") {
    members.push_back({.ost = 3, .leaving = true});
    expect("chains_moving", Severity::kNotice, 1);
  }
  SECTION("all members are lost") {
    for (uint32_t ost = 0; ost < 3; ++ost) lose(status, ost);
    expect("chains_lost", Severity::kNotice, 0);
  }
  SECTION("a corrupt object") {
    status.osts[3].scrub.corrupt = 1;
    expect("objects_corrupt", Severity::kDegraded, 0);
  }
}

TEST_CASE("only a chain without a complete member needs force, and a replaced disk comes last") {
  auto status = replicatedCluster();
  auto& row = status.chains[0];
  for (auto& member : row.members) member.state = MemberState::kOffline;
  CHECK(!needsForce(status, row));
  for (auto& member : row.members) member.complete = false;
  CHECK(needsForce(status, row));
  status.config.lostTargets = {{0, "the former disk"}};
  status.osts[1].active = false;
  CHECK(memberToForce(status, row, {}) == 2);
  CHECK(memberToForce(status, row, {3, 1, 0, 2}) == 0);
  CHECK(!memberToForce(status, row, {1}));
}

TEST_CASE("too many copies are refused with the number of nodes") {
  auto status = replicatedCluster();
  Layout layout{0, {Component{.copies = 3}}};
  CHECK(checkCopies(status, layout).empty());
  for (auto& ost : status.osts) ost.node = "one";
  CHECK(checkCopies(status, layout).find("has 1 storage node;") != std::string::npos);
  status.config.parameters = {{kCopiesShareNodes.name, 1}};
  CHECK(checkCopies(status, layout).empty());
  status.featureLevel = kLevelLostOsts;
  CHECK(checkCopies(status, layout).ends_with("run 'tfs upgrade' first"));
}

TEST_CASE("getstripe shows the head and every copy") {
  auto status = replicatedCluster();
  status.chains[0].members[0].state = MemberState::kOffline;
  Striped file{.path = "f", .layout = replicatedLayout(), .cluster = &status};
  const auto text = formatStriped(file, {.fields = kFieldsDefault});
  CHECK(text.find("lmm_stripe_offset: 1\nlmm_copies:        3\n") != std::string::npos);
  CHECK(text.ends_with(
      "lmm_replicas:\n"
      "      - { stripe: 0, chain: 3-17, ost: 0, node: n0, rack: \"\", state: offline }\n"
      "      - { stripe: 0, chain: 3-17, ost: 1, node: n1, rack: \"\", state: serving }\n"
      "      - { stripe: 0, chain: 3-17, ost: 2, node: n2, rack: \"\", state: serving }\n\n"));
  CHECK(isSelected(file, {.ost = 2}));
  CHECK(!isSelected(file, {.ost = 3}));
  file.cluster = nullptr;
  CHECK(formatStriped(file, {.fields = kFieldMirrorCount, .showPath = false}) == "3\n");
  CHECK(formatStriped(file, {.fields = kFieldsDefault}).ends_with("3-17, state: unknown }\n\n"));
}

TEST_CASE("find matches any member, and a file is lost only if all members are") {
  auto status = replicatedCluster();
  const auto layout = replicatedLayout();
  const Candidate file{
      .type = DT_REG, .layout = [&] { return &layout; }, .cluster = [&] { return &status; }};
  auto holds = [&](const char* name, const char* value) {
    const Test test = findTest(name)(value, {});
    REQUIRE(test != nullptr);
    return test(file).value();
  };
  CHECK(holds("ost", "2"));
  CHECK(!holds("ost", "3"));
  CHECK(holds("copies", "3"));
  CHECK(!holds("copies", "-3"));
  CHECK(holds("chain", "3-17"));
  for (uint32_t ost = 0; ost < 3; ++ost) {
    CHECK(!lostData()(file).value());
    CHECK(holds("only-on", "2") == (ost == 2));
    lose(status, ost);
  }
  CHECK(lostData()(file).value());
}

}  // namespace trainfs::tfs::chains_test
