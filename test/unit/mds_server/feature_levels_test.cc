// The floor of an MDT. The fixture's clients and OSTs send no hello, so they count as level 0.
#include <catch2/catch_test_macros.hpp>

#include "fixture.h"
#include "mds/state/model/command_record.h"
#include "protocol/hello.h"

namespace trainfs::feature_levels_test {

using namespace trainfs::mds;
using namespace trainfs::mds::test;

auto sendUpgrade(Connection& tool, rpc::UpgradeStep step, FeatureLevel level = 1) {
  auto request = tool.mds.upgradeRequest();
  request.setStep(step);
  request.setLevel(level);
  request.setAllowDownOsts(true);
  return request.send();
}

// The kinds of what blocks the step, each followed by a space.
std::string blockerKinds(Fixture& fixture, rpc::UpgradeStep step, FeatureLevel level = 1) {
  Connection tool(fixture, true);
  auto reply = sendUpgrade(tool, step, level).wait(fixture.io.waitScope);
  std::string kinds;
  for (auto blocker : reply.getStatus().getBlockers())
    kinds += std::string(blocker.getKind().cStr()) + " ";
  CHECK(reply.getError() == (kinds.empty() ? 0 : EBUSY));
  return kinds;
}

FeatureLevels storedLevels(Fixture& fixture) {
  return featureLevels(*fixture.store.snapshot());
}

TEST_CASE("only commands of higher levels have a version that level 0 cannot read") {
  CHECK(encodeCommand({.op = LapseOp{}})[0] == 9);
  CHECK(encodeCommand({.op = RaiseLevelOp{.floor = 1}})[0] == 10);
  CHECK(encodeCommand({.op = StoreChainsOp{}})[0] == 12);
  CHECK(encodeCommand({.op = HoldDirectoryOp{}})[0] == 13);
  CHECK(encodeCommand({.op = BatchOp{}})[0] == 13);
  CHECK(encodeCommand({.op = BatchOp{.changes = {{.kind = BatchedChange::Kind::kMkdir}}}})[0] ==
        20);
  CHECK_THROWS(decodeCommand(encodeCommand({.op = RaiseLevelOp{.floor = 256}})));
}

TEST_CASE("the level rises only after the floor, which refuses older programs for good") {
  Fixture fixture;
  Connection user(fixture);
  CHECK(sendUpgrade(user, rpc::UpgradeStep::RAISE_FLOOR).wait(fixture.io.waitScope).getError() ==
        EPERM);
  CHECK(blockerKinds(fixture, rpc::UpgradeStep::ACTIVATE) == "mdt ");
  CHECK(blockerKinds(fixture, rpc::UpgradeStep::RAISE_FLOOR, kFeatureLevelMax + 1) == "replica ");
  CHECK(blockerKinds(fixture, rpc::UpgradeStep::CHECK).empty());
  CHECK(storedLevels(fixture) == FeatureLevels{0, 0});
  CHECK(blockerKinds(fixture, rpc::UpgradeStep::RAISE_FLOOR).empty());
  CHECK(storedLevels(fixture) == FeatureLevels{1, 0});

  fixture.restart();
  Client client(fixture, "old");
  client.opening().wait(fixture.io.waitScope);
  CHECK(client.error == EPROTO);
  CHECK(OstClient(fixture, 0).registerOst() == EPROTO);
  Connection peer(fixture);
  auto hello = makeHelloRequest(peer.mds).send().wait(fixture.io.waitScope);
  CHECK(hello.getProtocolVersion() == 5);
  CHECK(protocolMismatch(hello).empty());

  CHECK(blockerKinds(fixture, rpc::UpgradeStep::ACTIVATE).empty());
  CHECK(storedLevels(fixture) == FeatureLevels{1, 1});
  auto status = peer.mds.statusRequest().send().wait(fixture.io.waitScope);
  CHECK(status.getStatus().getMap().getFeatureLevel() == 1);
}

TEST_CASE("older clients and OSTs block the floor, also while a new leader has not heard of them") {
  Fixture fixture;
  OstClient ost(fixture, 0);
  REQUIRE(ost.registerOst() == 0);
  Client client(fixture, "old");
  client.open();
  CHECK(blockerKinds(fixture, rpc::UpgradeStep::RAISE_FLOOR) == "ost client ");
  fixture.restart();
  CHECK(blockerKinds(fixture, rpc::UpgradeStep::RAISE_FLOOR) == "ost client ");
  CHECK(storedLevels(fixture) == FeatureLevels{0, 0});
}

TEST_CASE("of an older client and the floor that arrive together, exactly one succeeds") {
  for (const bool clientFirst : {true, false}) {
    Fixture fixture;
    Connection both(fixture, true);
    auto open = both.mds.openSessionRequest();
    open.initRequest().setFsname("trainfs");
    open.getRequest().setCallback(kj::heap<FakeCallback>(std::make_shared<FakeCallback::Notes>()));
    auto errorOf = [](auto reply) -> int { return reply.getError(); };
    kj::Promise<int> raised = nullptr;
    if (!clientFirst)
      raised = sendUpgrade(both, rpc::UpgradeStep::RAISE_FLOOR).then(kj::cp(errorOf));
    auto opened = open.send();
    if (clientFirst)
      raised = sendUpgrade(both, rpc::UpgradeStep::RAISE_FLOOR).then(kj::cp(errorOf));
    const bool hasFloor = raised.wait(fixture.io.waitScope) == 0;
    const bool hasSession = opened.wait(fixture.io.waitScope).getOpened().getError() == 0;
    CHECK(hasFloor != hasSession);
    CHECK(storedLevels(fixture).floor == (hasFloor ? 1U : 0U));
  }
}

}  // namespace trainfs::feature_levels_test
