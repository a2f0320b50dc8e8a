#include <catch2/catch_test_macros.hpp>

#include "mds/cluster/chains/adoption.h"

namespace trainfs::adoption_test {

using namespace trainfs::mds::chains;
using namespace std::chrono_literals;

ChainRow rowOn(std::vector<uint32_t> osts, uint32_t epoch, uint32_t number = 0) {
  ChainRow row{.id = replicatedChain(3, number), .epoch = epoch, .verifier = 5};
  for (const uint32_t ost : osts)
    row.members.push_back({.ost = ost, .state = MemberState::kServing, .complete = true});
  return row;
}

struct Recovered {
  ChainTable table = [] {
    ChainTable made;
    made.load(suspended(rowOn({0, 1, 2}, 1000)));
    return made;
  }();
  Adoption adoption{table, 10s, 0s};

  void report(uint32_t ost, const std::vector<ChainRow>& rows) {
    adoption.report(ost, rows, table, 0s);
  }
  std::vector<uint32_t> adoptedAt(std::chrono::seconds now) {
    const auto due = adoption.takeDue(table, now);
    return due.empty() ? std::vector<uint32_t>() : due[0].path();
  }
};

TEST_CASE_METHOD(Recovered, "a stale member alone does not revive a chain") {
  report(0, {rowOn({0, 1, 2}, 1)});
  CHECK(adoptedAt(100s).empty());
  CHECK(adoption.isBusy(100s));
  for (const uint32_t ost : {3, 4, 5}) report(ost, {rowOn({3, 4, 5}, 9)});
  const auto due = adoption.takeDue(table, 0s);
  REQUIRE(due.size() == 1);
  CHECK(due[0].path() == std::vector<uint32_t>{3, 4, 5});
  CHECK(due[0].epoch > 1000);
  CHECK_FALSE(adoption.isBusy(0s));
}

TEST_CASE_METHOD(Recovered, "a majority suffices after a while, and the silent member is rebuilt") {
  for (const uint32_t ost : {1, 2}) report(ost, {rowOn({0, 1, 2}, 1)});
  CHECK(adoptedAt(9s).empty());
  CHECK(adoptedAt(10s) == std::vector<uint32_t>{1, 2});
}

TEST_CASE_METHOD(Recovered, "members that are blank or an epoch behind do not serve") {
  report(0, {});
  report(1, {rowOn({0, 1, 2}, 1)});
  report(2, {rowOn({0, 1, 2}, 2)});
  CHECK(adoptedAt(0s) == std::vector<uint32_t>{2});
}

TEST_CASE_METHOD(Recovered, "a member that served alone waits for those that could take over") {
  ChainRow alone = rowOn({0, 1, 2}, 3);
  for (const size_t position : {1, 2}) alone.members[position].state = MemberState::kOffline;
  report(0, {alone});
  CHECK(adoptedAt(100s).empty());
}

TEST_CASE_METHOD(Recovered, "a chain that is newer than the checkpoint is adopted") {
  for (const uint32_t ost : {3, 4, 5}) report(ost, {rowOn({3, 4, 5}, 1, 7)});
  CHECK(adoptedAt(0s) == std::vector<uint32_t>{3, 4, 5});
}

TEST_CASE("an MDT that was not recovered adopts nothing") {
  const ChainTable table;
  Adoption adoption(table, 10s, 0s);
  for (const uint32_t ost : {0, 1, 2}) adoption.report(ost, {rowOn({0, 1, 2}, 1)}, table, 0s);
  CHECK(adoption.takeDue(table, 100s).empty());
}

}  // namespace trainfs::adoption_test
