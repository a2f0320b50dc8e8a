// Which calls fail for a lost change, and for whom.
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>

#include "client/cache/loss_ledger.h"
#include "client/loss/handle_users.h"

namespace trainfs::client::loss_ledger_test {

constexpr InodeId kRun{10}, kStep{11}, kRank{12}, kShard{13}, kElsewhere{14}, kNew{15};
constexpr CallingProcess kJob{100, 100}, kLogger{200, 200}, kScriptCommand{901, 300};
constexpr CallingProcess kLaterJob{900, 900};

// /run/step has lost its directory "rank" with the file "shard".
struct LostRank {
  LostRank() {
    const auto running = std::make_shared<const std::vector<int>>(std::vector{100, 200, 300});
    ledger.addEntry({kStep, "rank"}, kRank, running);
    ledger.addEntry({kRank, "shard\n"}, kShard, running);
    ledger.setLocation(kStep, {Location::Source::kMds, {kRun}, "/run/step"});
    ledger.setLocation(kRank, {Location::Source::kGone});
  }
  LossLedger ledger{nullptr};
};

TEST_CASE_METHOD(LostRank, "no process uses up another's error in a directory", "[client]") {
  CHECK(!ledger.refusesChangeIn(kRun, kJob));
  for (const CallingProcess caller : {kLogger, kJob, kScriptCommand}) {
    CHECK(ledger.refusesChangeIn(kStep, caller));
    CHECK(!ledger.refusesChangeIn(kStep, caller));
  }
  CHECK(!ledger.refusesChangeIn(kStep, kLaterJob));
  CHECK(ledger.takeUnreported().empty());
  CHECK(ledger.refusesMoveOf(kStep, true, kJob));
}

TEST_CASE("a lost link fails one removal of its file, whoever else has had an error", "[client]") {
  LossLedger ledger{nullptr};
  for (const InodeId file : {kShard, kNew}) ledger.add(file, LossLedger::kLink);
  CHECK(ledger.refusesSyncOf(kShard, kLogger));
  ledger.expire();
  CHECK(ledger.mayHaveLostLinks());
  CHECK(!ledger.refusesMoveOf(kShard, false, kJob));
  CHECK(ledger.refusesRemovalOf(kShard));
  CHECK(!ledger.refusesRemovalOf(kShard));
  ledger.noteLinked(kNew);
  CHECK(!ledger.refusesRemovalOf(kNew));
  CHECK(ledger.isEmpty());
}

TEST_CASE_METHOD(LostRank, "a command with its own group counts for its session", "[client]") {
  CHECK(ledger.refusesChangeIn(kStep, kLogger));
  CHECK(ledger.refusesChangeIn(kStep, {902, 902, 300}));
  CHECK(!ledger.refusesChangeIn(kStep, {903, 903, 300}));
}

TEST_CASE_METHOD(LostRank, "a loss is announced until it is repaired", "[client]") {
  constexpr std::chrono::hours kAge{1};
  const auto first = ledger.notices(kAge);
  CHECK(first.size() == 1);
  ledger.add(kStep, LossLedger::kAttributes);
  CHECK(ledger.notices(kAge).at(0).stamp > first.at(0).stamp);
  CHECK(ledger.refusesMoveOf(kStep, true, kJob));
  CHECK(ledger.notices(kAge).at(0).inode == kStep);
  ledger.noteRemoved(kStep);
  CHECK(ledger.notices(kAge).empty());
}

TEST_CASE_METHOD(LostRank, "a rename further up leaves the error for one below", "[client]") {
  CHECK(!ledger.refusesMoveOf(kElsewhere, true, kJob));
  for (const InodeId directory : {kRun, kStep}) {
    CHECK(ledger.refusesMoveOf(directory, true, kJob));
    CHECK(!ledger.refusesMoveOf(directory, true, kJob));
  }
  CHECK(!ledger.refusesMoveOf(kRun, true, kJob));
}

TEST_CASE_METHOD(LostRank, "a tree is whole only when all of it was made again", "[client]") {
  const bool writesShard = GENERATE(false, true);
  ledger.noteEntryChanged({kStep, "rank"}, kNew, ledger.count());
  ledger.setLocation(kNew, {Location::Source::kMds, {kStep, kRun}, "/run/step/rank"});
  if (writesShard) ledger.noteEntryChanged({kNew, "shard\n"}, kNoInode, ledger.count());
  CHECK(ledger.refusesMoveOf(kStep, true, kJob) == !writesShard);
}

TEST_CASE_METHOD(LostRank, "each lost path is logged once, and ends with its tree", "[client]") {
  CHECK(ledger.takeUnlogged() == std::vector<std::string>{"/run/step/rank (creation)",
                                                          "/run/step/rank/shard\\x0a (creation)"});
  CHECK(ledger.takeUnlogged().empty());
  ledger.noteRemoved(kStep);
  CHECK(ledger.isEmpty());
}

TEST_CASE_METHOD(LostRank, "an attempt to unmount uses no error up", "[client]") {
  for (int attempt = 0; attempt < 2; ++attempt) CHECK(ledger.listUnreported().size() == 1);
  CHECK(ledger.takeUnreported().empty());
  CHECK(ledger.refusesSyncOf(kStep, kLaterJob));
}

TEST_CASE("losses beyond the limit still fail a rename and an fsync", "[client]") {
  LossLedger ledger(nullptr);
  for (uint64_t i = 1; i <= LossLedger::kLossesMax; ++i) ledger.add({i}, LossLedger::kData);
  const auto kept = ledger.unlocated(SIZE_MAX);
  CHECK(kept.size() < LossLedger::kLossesMax);
  for (const InodeId file : kept) ledger.noteRemoved(file);
  CHECK(ledger.refusesMoveOf(kStep, true, kJob));
  CHECK(ledger.refusesSyncOf(kShard, kJob));
}

TEST_CASE("a writer of a handle is never taken for a bystander", "[client]") {
  using enum HandleUsers::Role;
  HandleUsers users(1);
  users.noteWriter(2);
  CHECK(users.roleOf(1) == kOpener);
  CHECK(users.roleOf(2) == kWriter);
  CHECK(users.roleOf(3) == kBystander);
  for (int process = 10; process < 30; ++process) users.noteWriter(process);
  CHECK(users.roleOf(2) == kMaybeWriter);
  CHECK(HandleUsers(0).roleOf(3) == kUnknown);
}

}  // namespace trainfs::client::loss_ledger_test
