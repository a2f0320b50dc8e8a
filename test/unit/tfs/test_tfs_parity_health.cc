// How tfs judges parity groups.
#include <catch2/catch_test_macros.hpp>
#include <cerrno>
#include <cstdint>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <vector>

#include "admin/cluster/groups.h"
#include "admin/health/replication.h"
#include "tfs/find/lost_objects.h"
#include "trainfs/protocol/fragments.h"

namespace trainfs::tfs::parity_health_test {

constexpr ChainId kGroup = parityGroup({.data = 4, .parity = 2}, 17);

// Nine nodes in three racks, and one group on the first six.
ClusterStatus encodedCluster() {
  ClusterStatus status{.fsname = "trainfs", .featureLevel = kLevelParity};
  status.chains = {{.id = kGroup, .epoch = 1}};
  for (uint8_t ost = 0; ost < 9; ++ost) {
    status.osts.push_back({.index = ost,
                           .node = "n" + std::to_string(ost),
                           .rack = "r" + std::to_string(ost % 3),
                           .active = true});
    if (ost < 6)
      status.chains[0].members.push_back(
          {.ost = ost, .state = MemberState::kServing, .complete = true, .fragment = ost});
  }
  return status;
}

// The kinds, each after the number of its severity.
std::string findingsOf(const ClusterStatus& status) {
  std::string kinds;
  for (const auto& finding : diagnoseReplication({.source = "mds:/trainfs"}, status)) {
    const std::string text = finding.cause + finding.effect + finding.remedy;
    for (const char* word : {"copy", "copies", "head", "force"})
      CHECK(text.find(word) == std::string::npos);
    kinds += (kinds.empty() ? "" : " ") + std::to_string(static_cast<int>(finding.severity)) + ":" +
             finding.kind;
  }
  return kinds;
}

void addSuccessor(ClusterStatus& status, uint8_t fragment, uint32_t ost) {
  auto& members = status.chains[0].members;
  members[fragment].leaving = true;
  members.push_back(
      {.ost = ost, .state = MemberState::kSyncing, .isNew = true, .fragment = fragment});
}

TEST_CASE("a parity group loses its margin with its OSTs") {
  auto status = encodedCluster();
  CHECK(findingsOf(status).empty());
  int margin = 2;
  for (const char* expected : {"1:parity_degraded", "1:parity_no_margin", "2:parity_unavailable"}) {
    status.osts[margin--].active = false;
    CHECK(findingsOf(status) == expected);
    CHECK(replicationJson(status)["parity_margin"].get<int>() == margin);
    CHECK(summarizeReplication(status).pending() == 1);
  }
  CHECK(!needsForce(status, status.chains[0]));
  status.config.lostTargets = {{.index = 0}, {.index = 1}};
  CHECK(findingsOf(status) == "2:parity_unavailable");
  CHECK(isBeyondRepair(status, status.chains[0], {2}));
  status.config.lostTargets.push_back({.index = 2});
  CHECK(findingsOf(status) == "0:parity_lost");
  CHECK(summarizeReplication(status).pending() == 0);
}

TEST_CASE("a lost group does not blame the OSTs of its waiting successors") {
  auto status = encodedCluster();
  for (uint8_t ost = 0; ost < 3; ++ost) {
    status.osts[ost].active = false;
    status.config.lostTargets.push_back({.index = ost});
  }
  addSuccessor(status, 0, 6);
  status.chains[0].members.back().state = MemberState::kOffline;
  CHECK(diagnoseReplication({}, status).at(0).cause.ends_with("not serving: OSTs 0, 1, 2"));
}

TEST_CASE("members that have not reported since a recovery are not lost") {
  auto status = encodedCluster();
  for (uint8_t ost = 0; ost < 3; ++ost) {
    status.osts[ost].active = false;
    status.chains[0].members[ost] = {
        .ost = ost, .state = MemberState::kOffline, .isNew = true, .fragment = ost};
  }
  CHECK(findingsOf(status) == "2:parity_unavailable");
}

TEST_CASE("disks that were replaced long ago do not make a group lost") {
  auto status = encodedCluster();
  auto& row = status.chains[0];
  const auto makeNew = [&row](uint8_t ost) {
    row.members[ost] = {.ost = ost, .state = MemberState::kOffline, .isNew = true, .fragment = ost};
  };
  for (uint8_t ost = 0; ost < 6; ++ost)
    status.config.lostTargets.push_back({.index = ost, .uuid = "the former disk"});
  for (uint8_t ost = 0; ost < 3; ++ost) {
    status.osts[ost].active = false;
    makeNew(ost);
  }
  SECTION("a recovered MDT0 has suspended the row") {
    for (uint8_t ost = 3; ost < 6; ++ost) makeNew(ost);
    CHECK(findingsOf(status) == "2:parity_unavailable");
    CHECK(!isBeyondRepair(status, row, {0, 1}));
    CHECK(isBeyondRepair(status, row, {0, 1, 2}));
  }
  SECTION("new members count only together with a lost OST") {
    CHECK(findingsOf(status) == "2:parity_unavailable");
    CHECK(isBeyondRepair(status, row, {0}));
  }
}

TEST_CASE("the preview of a loss counts incomplete members, unless their group is suspended") {
  using enum LossOutcome;
  auto status = encodedCluster();
  auto& row = status.chains[0];
  const auto makeNew = [&row](uint8_t ost) {
    row.members[ost] = {.ost = ost, .state = MemberState::kOffline, .isNew = true, .fragment = ost};
  };
  CHECK(outcomeOfLoss(status, row, {0, 1}) == kRebuilt);
  status.osts[5].active = false;
  CHECK(outcomeOfLoss(status, row, {0, 1}) == kWaiting);
  makeNew(5);
  CHECK(outcomeOfLoss(status, row, {0, 1}) == kLost);
  for (uint8_t ost = 0; ost < 5; ++ost) makeNew(ost);
  CHECK(outcomeOfLoss(status, row, {0, 1}) == kWaiting);
  CHECK(outcomeOfLoss(status, row, {0, 1, 2}) == kLost);
}

TEST_CASE("a group that serves again after a loss is reported") {
  auto status = encodedCluster();
  auto& row = status.chains[0];
  SECTION("while its new members serve") {
    for (uint8_t ost = 0; ost < 3; ++ost) row.members[ost].isNew = true;
    CHECK(findingsOf(status) == "1:parity_rebuilding_after_loss");
    CHECK(summarizeReplication(status).pending() == 1);
  }
  SECTION("by the scrub of a member") {
    status.osts[4].scrub = {.corrupt = 1, .corruptObjects = {fragmentId({}, 4)}};
    CHECK(findingsOf(status) == "1:objects_corrupt");
    CHECK(diagnoseReplication({}, status).at(0).remedy.find("snapshots: tfs fsck") !=
          std::string::npos);
  }
  CHECK(diagnoseReplication({}, status).at(0).remedy.find("-type f -lost") != std::string::npos);
  CHECK(mayLackObjects(status, row));
}

TEST_CASE("find reads only the files of groups that may have lost objects") {
  auto status = encodedCluster();
  const Layout layout{
      .components = {{.stripeBytes = 4 * kMiB, .chains = {kGroup}, .exists = {true}}},
      .code = codeOf(kGroup)};
  std::vector<uint64_t> read;
  int complaint = 0;
  const Candidate file{.failsToRead =
                           [&read](const std::vector<uint64_t>& offsets) {
                             read = offsets;
                             return std::optional(true);
                           },
                       .complain = [&complaint](int code, const auto&) { complaint = code; }};
  for (const uint32_t ost : {0U, 1U, 8U})
    status.config.lostTargets.push_back({.index = ost, .uuid = "the former disk"});
  CHECK(hasLostObject(file, layout, status) == std::optional(false));
  CHECK(read.empty());

  status.chains[0].former = {8};
  CHECK(hasLostObject(file, layout, status) == std::optional(true));
  CHECK(read == std::vector<uint64_t>{0, kMiB, 2 * kMiB, 3 * kMiB});

  status.osts[5].active = false;  // the read could wait for it
  CHECK(!hasLostObject(file, layout, status).has_value());
  CHECK(complaint == EHOSTDOWN);
}

TEST_CASE("a chain may lack objects after its lost OSTs were found") {
  auto status = encodedCluster();
  ChainRow row = status.chains[0];
  row.id = replicatedChain(3, 1);
  row.members.resize(3);
  row.former = {7};
  CHECK_FALSE(mayLackObjects(status, row));
  SECTION("one disk was replaced") {
    status.config.lostTargets = {{.index = 0, .uuid = "the former disk"}};
  }
  SECTION("two members were replaced") {
    row.former.push_back(8);
  }
  SECTION("a scrub reports objects") {
    status.osts[1].scrub.corrupt = 1;
  }
  CHECK(mayLackObjects(status, row));
}

TEST_CASE("only the successor of a missing fragment counts as a rebuild") {
  auto status = encodedCluster();
  addSuccessor(status, 0, 6);
  CHECK(findingsOf(status) == "0:parity_rebuilding 0:parity_moving");
  status.osts[1].active = false;
  CHECK(findingsOf(status) == "1:parity_degraded 0:parity_rebuilding");
  addSuccessor(status, 1, 7);
  CHECK(findingsOf(status) == "1:parity_rebuilding");
  status.osts[2].active = false;
  status.resyncs = {{.objectsDone = 1, .objectsTotal = 2, .objectsStuck = 1, .chain = kGroup}};
  CHECK(findingsOf(status) == "1:parity_no_margin 1:parity_rebuilding 1:parity_rebuild_stuck");
  CHECK(ostsOf(&status, kGroup) == std::vector<uint32_t>{0, 6, 1, 7, 2, 3, 4, 5});
}

TEST_CASE("a parity group that breaks the node or rack rule is reported") {
  auto status = encodedCluster();
  SECTION("two members on a node") {
    status.osts[3].node = "n0";
    CHECK(findingsOf(status) == "1:parity_shares_node");
  }
  SECTION("three members in a rack") {
    status.osts[1].rack = "r0";
    CHECK(findingsOf(status) == "1:parity_shares_rack");
  }
  SECTION("one rack, and then too few") {
    for (auto& ost : status.osts) ost.rack = "r0";
    CHECK(findingsOf(status).empty());
    status.osts[8].rack = "r1";
    CHECK(findingsOf(status) == "0:parity_shares_rack");
  }
}

TEST_CASE("OSTs are judged together with those that are down or in maintenance") {
  auto status = encodedCluster();
  CHECK(groupsThatNeed(status, {0, 3, 6}).empty());
  CHECK(groupsThatNeed(status, {0, 1, 2}).size() == 1);
  status.config.maintenance = {0};
  status.osts[1].active = false;
  CHECK(findingsOf(status) == "1:parity_degraded 0:ost_maintenance");
  CHECK(groupsThatNeed(status, {2}).size() == 1);
  CHECK(groupsThatNeed(status, {0, 1, 8}).empty());
}

}  // namespace trainfs::tfs::parity_health_test
