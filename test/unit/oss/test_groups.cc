// What the members of a parity group do in single cases.
#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <filesystem>
#include <vector>

#include "group_fixture.h"

namespace trainfs::oss::groups_test {

TEST_CASE("only a sealed fragment is read, and only an unsealed one written", "[oss][parity]") {
  GroupFixture f;
  CHECK_FALSE(f.readsRight(0, 0));
  CHECK(f.seal(0, f.row.epoch + 1) == ESTALE);
  CHECK(f.seal(0, f.row.epoch) == 0);
  CHECK(f.readsRight(0, 0));
  CHECK(f.write(0) == EIO);
  f.row.members[5].state = MemberState::kOffline;
  f.nextEpoch();
  CHECK(f.seal(1, f.row.epoch) == EIO);
  CHECK(f.seal(0, 0) == 0);
}

TEST_CASE("a new member decodes its fragment while another is down", "[oss][parity]") {
  for (const uint8_t lost : {1, 4}) {
    GroupFixture f;
    f.sealAll();
    f.row.members[5].state = MemberState::kOffline;
    f.row.members[lost] = {
        .ost = kSpareOst, .state = MemberState::kSyncing, .isNew = true, .fragment = lost};
    f.nextEpoch();
    ChainBoard& board = f.nodes[kSpareOst]->board;
    f.runUntil([&] { return !board.reports().empty(); });
    CHECK(board.reports().front().kind == ChainReport::Kind::kResynced);
    CHECK(board.statistics.parityRebuildWrittenBytes < (kMiB / 2) + kBlockBytes);
    CHECK(board.statistics.parityRebuildReadBytes <= (2 * kMiB) + kBlockBytes);
    f.row.members[lost].state = MemberState::kServing;
    f.row.former = {lost};
    f.nextEpoch();
    CHECK(f.readsRight(kSpareOst, lost));
    f.runUntil([&] { return f.nodes[lost]->groups.idle(); });
    CHECK_FALSE(f.nodes[lost]->store.hasFile(GroupFixture::id(lost)));
  }
}

TEST_CASE("a former member keeps a fragment until it has repaired its successor", "[oss][parity]") {
  for (const uint8_t lost : {1, 4}) {
    GroupFixture f;
    f.sealAll();
    f.corrupt(2, 1);
    f.corrupt(3, 1);
    f.row.members[lost] = {
        .ost = kSpareOst, .state = MemberState::kSyncing, .isNew = true, .fragment = lost};
    f.nextEpoch();
    GroupFixture::Node& successor = *f.nodes[kSpareOst];
    f.runUntil([&] { return !successor.board.reports().empty(); });
    CHECK(successor.board.takeCorrupt().size() == 1);
    f.row.members[lost] = {
        .ost = kSpareOst, .state = MemberState::kServing, .complete = true, .fragment = lost};
    f.row.former = {lost};
    f.nextEpoch();
    GroupFixture::Node& former = *f.nodes[lost];
    f.runUntil([&] { return f.releaseRequests >= 2 || former.groups.idle(); });
    REQUIRE(former.store.hasFile(GroupFixture::id(lost)));
    CHECK(f.repair(2).ok());  // by decoding with the former member's block
    successor.groups.tick();
    f.runUntil([&] { return former.groups.idle(); });
    CHECK(f.readsRight(kSpareOst, lost));
    CHECK_FALSE(former.store.hasFile(GroupFixture::id(lost)));
  }
}

TEST_CASE("a former member deletes a fragment when its object is gone", "[oss][parity]") {
  GroupFixture f;
  f.sealAll();
  const auto destroy = [&](uint32_t i) {
    REQUIRE(f.wait(f.nodes[i]->groups.destroy({}, GroupFixture::id(i), {})).ok());
  };
  for (const uint32_t i : {1, 2, 3, 4}) destroy(i);
  f.row.members[0].ost = kSpareOst;
  f.row.former = {0};
  f.nextEpoch();
  f.runUntil([&] { return f.releaseRequests >= 2 || f.nodes[0]->groups.idle(); });
  CHECK(f.nodes[0]->store.hasFile(GroupFixture::id(0)));
  destroy(5);
  f.runUntil([&] { return f.nodes[0]->groups.idle(); });
  CHECK_FALSE(f.nodes[0]->store.hasFile(GroupFixture::id(0)));
}

TEST_CASE("a former member needs a confirmation for an unsealed fragment too", "[oss][parity]") {
  GroupFixture f;
  f.sealAll();
  for (const uint32_t i : {1, 2, 3}) f.corrupt(i, 1);
  f.loseSeal(1, /*isOpenAgain=*/true);
  f.row.members[1] = {
      .ost = kSpareOst, .state = MemberState::kSyncing, .isNew = true, .fragment = 1};
  f.nextEpoch();
  f.runUntil([&] { return !f.holder(1).board.reports().empty(); });
  f.row.members[1] = {
      .ost = kSpareOst, .state = MemberState::kServing, .complete = true, .fragment = 1};
  f.row.former = {1};
  f.nextEpoch();
  GroupFixture::Node& former = *f.nodes[1];
  f.runUntil([&] { return f.releaseRequests >= 4 || former.groups.idle(); });
  REQUIRE(former.store.hasFile(GroupFixture::id(1)));
  f.corrupt(2, 1);  // as it was
  CHECK(f.repair(1).ok());
  f.runUntil([&] { return former.groups.idle(); });
  CHECK_FALSE(former.store.hasFile(GroupFixture::id(1)));
}

TEST_CASE("a member releases its earlier fragment after a restart", "[oss][parity]") {
  GroupFixture f;
  f.sealAll();
  const auto checksums = sumsOf(0, f.fragments[1]);
  GroupFixture::Node& node = f.holder(0);
  const ObjectId earlier = GroupFixture::id(1);
  const std::atomic<bool> ended{false};
  REQUIRE(f.wait(node.store.write(earlier, 0, f.fragments[1], checksums.data(), Admission(ended)))
              .ok());
  REQUIRE(f.wait(node.store.sync(earlier)).ok());
  f.changeMarks(0, earlier, {Mark::kObject, Mark::kSealed}, {});
  f.restart(0);
  f.runUntil([&] { return f.holder(0).groups.idle(); });
  CHECK_FALSE(f.holder(0).store.hasFile(earlier));
  CHECK(f.readsRight(0, 0));
}

TEST_CASE("damage to fragments is judged by block", "[oss][parity]") {
  GroupFixture f;
  f.sealAll();
  f.corrupt(0, 1);
  f.corrupt(1, 2);
  f.corrupt(4, 3);
  f.corrupt(4, 16);  // the table
  std::filesystem::resize_file(f.nodes[2]->store.pathOf(GroupFixture::id(2)), 100);
  for (const uint32_t i : {2, 0, 1, 4}) {
    CHECK_FALSE(f.readsRight(i, i));
    CHECK(f.repair(i).ok());
    CHECK(f.readsRight(i, i));
  }
  for (const uint32_t i : {0, 1, 2}) f.corrupt(i, 5);
  CHECK(f.repair(0).errnoOrZero() == EIO);
}

TEST_CASE("a repair takes lost checksums from the table, and not for zeros", "[oss][parity]") {
  GroupFixture f;
  f.sealAll();
  f.loseChecksums(0);
  f.setState({1, 2}, MemberState::kOffline);
  REQUIRE_FALSE(f.readsRight(0, 0));
  CHECK(f.repair(0).ok());
  CHECK(f.readsRight(0, 0));
}

// Each fragment has lost its checksums, is down, or is intact.
TEST_CASE("lost checksums never turn a fragment into zeros", "[oss][parity]") {
  using Members = std::vector<uint32_t>;
  const auto [lost, down] = GENERATE(table<Members, Members>({{{2}, {4, 5}},
                                                              {{2, 4}, {}},
                                                              {{2, 4}, {5}},
                                                              {{4, 5}, {}},
                                                              {{2, 4, 5}, {}},
                                                              {{0, 1, 2, 3}, {4, 5}},
                                                              {{0, 1, 2, 3, 4}, {}}}));
  CAPTURE(lost, down);
  GroupFixture f;
  f.sealAll();
  for (const uint32_t i : lost) f.loseChecksums(i);
  const auto repairAll = [&] {
    for (uint32_t i = 0; i < kSpareOst; ++i) {
      (void)f.repair(i);
      (void)f.compare(i);
    }
    for (uint32_t i = 0; i < kSpareOst; ++i) CHECK(f.hasRightFile(i));
  };
  for (const uint32_t i : down) f.setState({i}, MemberState::kOffline);
  repairAll();
  for (const uint32_t i : down) f.setState({i}, MemberState::kServing);
  repairAll();
  const bool hasLostAllWitnesses = lost == Members{2, 4, 5};
  for (uint32_t i = 0; i < kGroupCode.data; ++i)
    CHECK(f.readsRight(i, i) == (i != 2 || !hasLostAllWitnesses));
}

TEST_CASE("a fragment that has lost its seal is one of the last K", "[oss][parity]") {
  GroupFixture f;
  f.sealAll();
  for (const uint32_t i : {1, 2})
    REQUIRE(f.wait(f.nodes[i]->groups.destroy({}, GroupFixture::id(i), {})).ok());
  f.loseSeal(0, /*isOpenAgain=*/GENERATE(false, true));
  CHECK(f.compare(3).errnoOrZero() == EIO);
  for (const uint32_t i : {0, 1, 2}) {
    CHECK(f.repair(i).ok());
    CHECK(f.readsRight(i, i));
  }
}

TEST_CASE("a table confirms an unsealed data fragment among too few", "[oss][parity]") {
  GroupFixture f;
  f.sealAll();
  for (const uint32_t i : {1, 2, 4}) f.destroy(i);
  const bool wasBeingRepaired = GENERATE(false, true);
  if (wasBeingRepaired)
    f.changeMarks(0, GroupFixture::id(0), {Mark::kOpen, Mark::kOwed}, {Mark::kSealed});
  else
    f.loseSeal(0, /*isOpenAgain=*/false);
  REQUIRE_FALSE(f.readsRight(0, 0));
  CHECK(f.repair(0).ok());
  CHECK(f.readsRight(0, 0));
  CHECK(f.compare(0).errnoOrZero() == EIO);
}

TEST_CASE("two fragments without a seal can be among the last K", "[oss][parity]") {
  GroupFixture f;
  f.sealAll();
  for (const uint32_t i : {2, 4}) f.destroy(i);
  for (const uint32_t i : {0, 1}) f.loseSeal(i, /*isOpenAgain=*/false);
  for (const uint32_t i : {0, 1, 2, 4}) {
    CHECK(f.repair(i).ok());
    CHECK(f.readsRight(i, i));
  }
}

TEST_CASE("members that have lost their marks do not prove an object gone", "[oss][parity]") {
  GroupFixture f;
  f.sealAll();
  for (const uint32_t i : {1, 2, 3, 4, 5}) f.loseSeal(i, /*isOpenAgain=*/false);
  f.row.members[0].ost = kSpareOst;
  f.row.former = {0};
  f.nextEpoch();
  f.runUntil([&] { return f.releaseRequests >= 2 || f.nodes[0]->groups.idle(); });
  CHECK(f.nodes[0]->store.hasFile(GroupFixture::id(0)));
}

TEST_CASE("an OST that joins again with another fragment offers the old one", "[oss][parity]") {
  GroupFixture f;
  f.sealAll();
  f.corrupt(2, 1);
  const auto rebuildOn = [&](uint32_t ost, uint8_t fragment) {
    f.row.members[fragment] = {
        .ost = ost, .state = MemberState::kSyncing, .isNew = true, .fragment = fragment};
    f.nextEpoch();
    f.runUntil([&] { return !f.nodes[ost]->board.reports().empty(); });
    f.row.members[fragment] = {
        .ost = ost, .state = MemberState::kServing, .complete = true, .fragment = fragment};
    f.nextEpoch();
  };
  f.row.members[1] = {.ost = 1, .state = MemberState::kOffline, .fragment = 1};
  rebuildOn(kSpareOst, 0);
  REQUIRE_FALSE(f.readsRight(kSpareOst, 0));
  rebuildOn(0, 1);
  CHECK(f.readsRight(0, 1));
  f.nodes[kSpareOst]->groups.tick();
  f.runUntil([&] { return f.nodes[0]->groups.idle(); });
  CHECK(f.readsRight(kSpareOst, 0));
  CHECK_FALSE(f.nodes[0]->store.hasFile(GroupFixture::id(0)));
}

TEST_CASE("a block that contradicts the table fails until it is decoded", "[oss][parity]") {
  GroupFixture f;
  REQUIRE(f.write(0, Bytes(kBlockBytes, std::byte{1})) == 0);
  f.sealAll();
  f.setState({1, 2}, MemberState::kOffline);
  CHECK(f.compare(0).errnoOrZero() == EAGAIN);
  CHECK(f.readBlock(0, 0).errnoOrZero() == EIO);
  f.setState({1, 2}, MemberState::kServing);
  CHECK(f.repair(0).ok());
  CHECK(f.readsRight(0, 0));
}

TEST_CASE("a block that contradicts the table fails among too few fragments", "[oss][parity]") {
  GroupFixture f;
  REQUIRE(f.write(0, Bytes(kBlockBytes, std::byte{1})) == 0);
  f.sealAll();
  const bool areDown = GENERATE(false, true);
  if (areDown)
    f.setState({2, 3, 4}, MemberState::kOffline);
  else
    for (const uint32_t i : {2, 3, 4}) f.destroy(i);
  const Bytes before = f.fileOf(0);
  for (const uint32_t i : {0, 1, 5}) CHECK(f.compare(i).errnoOrZero() == (areDown ? EAGAIN : EIO));
  CHECK(f.readBlock(0, 0).errnoOrZero() == EIO);
  CHECK(f.readBlock(0, 1).ok());
  CHECK(std::ranges::equal(f.fileOf(0), before));
  for (const uint32_t i : {1, 5}) CHECK(f.readsRight(i, i));
}

TEST_CASE("a corrupt record costs no block of its fragment", "[oss][parity]") {
  GroupFixture f;
  f.sealAll();
  SECTION("if the others cannot decode one") {
    f.corrupt(1, 3);
    f.corrupt(2, 3);
  }
  SECTION("if it is one of the last K") {
    f.destroy(1);
    f.destroy(2);
  }
  f.corruptRecord(0);
  REQUIRE_FALSE(f.readsRight(0, 0));
  CHECK(f.repair(0).ok());
  CHECK(f.readsRight(0, 0));
  CHECK(f.repair(1).ok());
  CHECK(f.readsRight(1, 1));
}

TEST_CASE("a rebuild keeps the bytes that nothing can confirm", "[oss][parity]") {
  GroupFixture f;
  f.sealAll();
  f.corrupt(4, 16);  // the table
  f.destroy(5);
  f.corruptRecord(0);
  CHECK(f.repair(0).errnoOrZero() == EIO);
  CHECK(f.readBlock(0, 0).ok());                  // the parity has confirmed it
  CHECK(f.readBlock(0, 9).errnoOrZero() == EIO);  // a hole in all fragments
  CHECK(f.hasRightFile(0));
  f.corrupt(4, 16);  // as it was
  CHECK(f.repair(0).ok());
  CHECK(f.readsRight(0, 0));
}

TEST_CASE("a fragment without a seal and without any table keeps its bytes", "[oss][parity]") {
  GroupFixture f;
  f.sealAll();
  f.destroy(4);
  f.destroy(5);
  f.loseSeal(0, /*isOpenAgain=*/false);
  CHECK(f.repair(0).errnoOrZero() == EIO);
  CHECK_FALSE(f.readsRight(0, 0));
  CHECK(f.hasRightFile(0));
}

TEST_CASE("the operator's word does not vouch for a fragment", "[oss][parity]") {
  GroupFixture f;
  f.sealAll();
  f.corrupt(0, 1);
  f.corruptIndex(0, {.kind = IndexChange::Kind::kClean,
                     .record = {.version = 1, .sizeBytes = kMiB, .unverified = true}});
  CHECK(*f.nodes[0]->index.acceptUnverified() == 0);
  CHECK(f.repair(0).ok());
  CHECK(f.readsRight(0, 0));
}

TEST_CASE("a new member that serves rebuilds what it lacks", "[oss][parity]") {
  GroupFixture f;
  f.sealAll();
  f.row.members[1].ost = kSpareOst;
  f.row.members[1].isNew = true;
  f.nextEpoch();
  f.runUntil([&] { return !f.nodes[kSpareOst]->board.reports().empty(); });
  CHECK(f.readsRight(kSpareOst, 1));
}

TEST_CASE("a scrub reports an object with too few fragments", "[oss][parity]") {
  GroupFixture f;
  const auto compare = [&] { return f.compare(0).errnoOrZero(); };
  REQUIRE(f.seal(0, f.row.epoch) == 0);
  CHECK(compare() == EINPROGRESS);
  f.sealAll();
  CHECK(compare() == 0);
  for (const uint32_t i : {1, 2, 3})
    REQUIRE(f.wait(f.nodes[i]->groups.destroy({}, GroupFixture::id(i), {})).ok());
  CHECK(compare() == EIO);
}

TEST_CASE("a scrub repairs wrong parity that matches its own checksums", "[oss][parity]") {
  GroupFixture f;
  const auto other = std::span(f.fragments[5]).first(kMiB);
  REQUIRE(f.write(4, Bytes(other.begin(), other.end())) == 0);
  f.sealAll();
  REQUIRE_FALSE(f.readsRight(4, 4));
  CHECK(f.compare(4).ok());
  CHECK(f.readsRight(4, 4));
}

TEST_CASE("a scrub checks all parity that a rebuild has kept unchecked", "[oss][parity]") {
  GroupFixture f;
  f.sealAll();
  const ObjectId fragment = GroupFixture::id(4);
  const auto isProven = [&] { return f.wait(f.holder(4).store.unproven(fragment)).blocks.empty(); };
  f.corrupt(4, GENERATE(0, 2, 5, 7));
  f.corruptRecord(4);
  for (const uint32_t i : {3, 5}) f.loseSeal(i, /*isOpenAgain=*/false);
  REQUIRE(f.repair(4).errnoOrZero() == EIO);
  for (const uint32_t i : {5, 3, 4}) (void)f.repair(i);
  REQUIRE(f.readsRight(3, 3));
  REQUIRE_FALSE(f.hasRightFile(4));
  f.setState({5}, MemberState::kOffline);
  CHECK(f.compare(4).ok());
  CHECK(f.readsRight(4, 4));
  CHECK_FALSE(isProven());  // without the other table
  f.setState({5}, MemberState::kServing);
  CHECK(f.repair(5).ok());
  CHECK(f.compare(4).ok());
  f.restart(4);
  CHECK(isProven());
  CHECK(f.readsRight(4, 4));
}

TEST_CASE("a row beyond repair does not end the scrub of parity", "[oss][parity]") {
  GroupFixture f;
  REQUIRE(f.write(4, Bytes(2 * kBlockBytes)) == 0);
  f.sealAll();
  f.corrupt(0, 0);
  f.corrupt(1, 0);
  CHECK(f.compare(4).ok());
  const Bytes file = f.fileOf(4);
  const auto second = [](const Bytes& all) { return std::span(all).subspan(kBlockBytes); };
  CHECK(std::ranges::equal(second(file), second(f.fragments[4])));
}

}  // namespace trainfs::oss::groups_test
