// What a rebuild does with an earlier file of the fragment that the store cannot use.
#include <fcntl.h>
#include <liburing.h>

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <cerrno>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <memory>
#include <utility>

#include "group_fixture.h"
#include "oss/disk/set_aside.h"

namespace trainfs::oss::groups_test {

namespace {

// Fails the operations that `matches` accepts for as long as `error` is not 0.
class FaultyQueue final : public DiskQueue {
 public:
  using Matcher = std::function<bool(const io_uring_sqe&)>;
  FaultyQueue(Reactor& reactor, Matcher matches, const int& error)
      : DiskQueue(reactor), matches_(std::move(matches)), error_(error) {}
  Task<bool> isReadable() override {
    io_uring_sqe elsewhere{};
    io_uring_prep_read(&elsewhere, -1, nullptr, 1, kGiB);
    co_return error_ == 0 || !matches_(elsewhere);
  }

 private:
  Task<int> submit(io_uring_sqe entry) override {
    if (error_ != 0 && matches_(entry)) co_return -error_;
    co_return co_await DiskQueue::submit(entry);
  }

  const Matcher matches_;
  const int& error_;
};

// The member restarts, so that it has to open its file.
void failMatching(GroupFixture& f, uint32_t i, FaultyQueue::Matcher matches, const int& error) {
  f.restart(i);
  f.holder(i).store.setDisk(std::make_unique<FaultyQueue>(f.reactor(), std::move(matches), error));
}

// While reads fail, the whole disk does.
void failOperations(GroupFixture& f, uint32_t i, uint8_t opcode, const int& error) {
  failMatching(f, i, [opcode](const io_uring_sqe& entry) { return entry.opcode == opcode; }, error);
}

// Fails the reads that include the first byte of that block.
void failSector(GroupFixture& f, uint32_t i, uint64_t block, const int& error) {
  const auto includesIt = [at = block * kBlockBytes](const io_uring_sqe& entry) {
    return entry.opcode == IORING_OP_READ && entry.off <= at && at < entry.off + entry.len;
  };
  failMatching(f, i, includesIt, error);
}

// Fragment 0 then has the only good copy of the first block of its row.
void corruptTwoOthers(GroupFixture& f) {
  for (const uint32_t i : {1, 2}) f.corrupt(i, 0);
}

bool hasFirstBlock(const GroupFixture& f) {
  const Bytes file = f.fileOf(0);
  return file.size() >= kBlockBytes &&
         std::equal(file.begin(), file.begin() + kBlockBytes, f.fragments[0].begin());
}

bool hasSetAside(const GroupFixture& f, uint32_t i, const std::string& file) {
  std::error_code error;
  const std::filesystem::directory_iterator entries(
      f.holder(i).directory->path() + kSetAsideDirectory, error);
  return std::ranges::any_of(
      entries, [&](const auto& entry) { return std::filesystem::equivalent(entry.path(), file); });
}

// Returns another name of the fragment's present file.
std::string pinFile(const GroupFixture& f, uint32_t i) {
  const std::string name = *f.holder(i).directory / "pinned";
  std::filesystem::create_hard_link(f.pathOf(i), name);
  return name;
}

}  // namespace

TEST_CASE("a fragment with the last copy of a block outlasts a transient error", "[oss][parity]") {
  const auto opcode = GENERATE(as<uint8_t>(), IORING_OP_FSYNC, IORING_OP_OPENAT, IORING_OP_READ);
  int error = GENERATE(ENOSPC, EACCES, EIO);
  const bool isShort = GENERATE(false, true);
  CAPTURE(opcode, error, isShort);
  GroupFixture f;
  f.sealAll();
  if (isShort)
    std::filesystem::resize_file(f.pathOf(0), (4 * kBlockBytes) + 1);
  else
    f.corruptRecord(0);
  corruptTwoOthers(f);
  failOperations(f, 0, opcode, error);
  for (int attempt = 0; attempt < 3; ++attempt) {
    CHECK_FALSE(f.repair(0).ok());
    REQUIRE(hasFirstBlock(f));
  }
  error = 0;
  CHECK(f.repair(0).ok());
  CHECK(f.readsRight(0, 0));
}

TEST_CASE("a rebuild leaves an unreadable last copy of a block as it is", "[oss][parity]") {
  const bool isShort = GENERATE(false, true);
  CAPTURE(isShort);
  int error = EIO;
  GroupFixture f;
  f.sealAll();
  if (isShort)
    std::filesystem::resize_file(f.pathOf(0), (4 * kBlockBytes) + 1);
  else
    f.corruptRecord(0);
  corruptTwoOthers(f);
  failSector(f, 0, 0, error);
  CHECK(f.repair(0).errnoOrZero() == EIO);
  CHECK(f.readBlock(0, 0).errnoOrZero() == EIO);
  CHECK(f.readBlock(0, 5).ok());
  error = 0;
  f.restart(0);
  CHECK(f.readsRight(0, 0));
  for (const uint32_t i : {1, 2}) CHECK(f.repair(i).ok());
}

TEST_CASE("a needed parity block can be used again after a bad sector", "[oss][parity]") {
  const bool hasRecord = GENERATE(false, true);
  CAPTURE(hasRecord);
  int error = EIO;
  GroupFixture f;
  f.sealAll();
  if (hasRecord)
    f.loseSeal(4, /*isOpenAgain=*/false);
  else
    f.corruptRecord(4);
  corruptTwoOthers(f);
  for (const uint32_t i : {0, 1, 2}) f.corrupt(i, 1);  // so that nothing confirms this parity
  failSector(f, 4, 0, error);
  CHECK(f.repair(4).errnoOrZero() == EIO);
  CHECK(f.readBlock(4, 0).errnoOrZero() == EIO);
  CHECK(f.readBlock(4, 1).ok());
  error = 0;
  f.restart(4);
  if (!hasRecord) CHECK(f.repair(4).ok());
  CHECK(f.readsRight(4, 4));
  f.corrupt(0, 1);  // as it was
  for (const uint32_t i : {1, 2}) CHECK(f.repair(i).ok());
}

TEST_CASE("a parity block gets its checksum back only if the row decodes with it",
          "[oss][parity]") {
  const bool isRight = GENERATE(false, true);
  CAPTURE(isRight);
  GroupFixture f;
  f.sealAll();
  corruptTwoOthers(f);
  if (!isRight) f.corrupt(4, 0);
  f.loseChecksums(4);
  CHECK(f.repair(4).ok() == isRight);
  CHECK(f.readBlock(4, 0).ok() == isRight);
  CHECK(f.repair(1).ok() == isRight);
}

TEST_CASE("a single table does not replace an unreadable one", "[oss][parity]") {
  const bool isOtherWrong = GENERATE(false, true);
  CAPTURE(isOtherWrong);
  int error = EIO;
  GroupFixture f;
  if (isOtherWrong) f.writeWrongTable(5, kWrongChecksum);
  f.sealAll();
  f.destroy(0);
  f.corruptRecord(4);
  failSector(f, 4, kTableBlock, error);
  CHECK(f.repair(4).errnoOrZero() == EIO);
  CHECK(f.repair(4).errnoOrZero() == EIO);
  CHECK(f.hasRightFile(4));
  if (isOtherWrong) {
    error = 0;
    f.restart(4);
  } else {
    // The parity serves meanwhile, and the rebuilt fragments then confirm the other table.
    f.destroy(1);
    for (const uint32_t i : {0, 1, 4}) CHECK(f.repair(i).ok());
    error = 0;
  }
  for (const uint32_t i : {4, 0}) CHECK(f.repair(i).ok());
  for (const uint32_t i : {0, 4}) CHECK(f.readsRight(i, i));
}

TEST_CASE("a successor takes a confirmed block from a former member's unusable file",
          "[oss][parity]") {
  const auto fragment = GENERATE(as<uint8_t>(), 0, 4);
  const bool isSealed = GENERATE(false, true), isRight = GENERATE(false, true);
  CAPTURE(fragment, isSealed, isRight);
  GroupFixture f;
  f.sealAll();
  corruptTwoOthers(f);
  if (!isRight) f.corrupt(fragment, 0);
  if (isSealed)
    f.loseChecksums(fragment);
  else
    f.loseSeal(fragment, /*isOpenAgain=*/true);
  f.row.members[fragment] = {
      .ost = kSpareOst, .state = MemberState::kSyncing, .isNew = true, .fragment = fragment};
  f.nextEpoch();
  f.runUntil([&] { return !f.holder(fragment).board.reports().empty(); });
  f.row.members[fragment] = {
      .ost = kSpareOst, .state = MemberState::kServing, .complete = true, .fragment = fragment};
  f.row.former = {fragment};
  f.nextEpoch();
  CHECK(f.repair(fragment).ok() == isRight);
  CHECK(f.readBlock(fragment, 0).ok() == isRight);
  CHECK(f.readsRight(kSpareOst, fragment) == isRight);
  CHECK(f.repair(1).ok() == isRight);
}

TEST_CASE("a fragment is marked as damaged until a scrub finds it whole", "[oss][parity]") {
  int error = 0;
  GroupFixture f;
  f.sealAll();
  const auto isMarked = [&] {
    ChainMarks marks(f.reactor(), f.holder(0).index);
    return *marks.has(Mark::kDamaged, kTestGroup, GroupFixture::id(0));
  };
  corruptTwoOthers(f);
  SECTION("a corrupt block") {
    f.corrupt(0, 0);
    CHECK(f.repair(0).errnoOrZero() == EIO);
    (void)f.compare(0);
    CHECK(isMarked());
    f.corrupt(0, 0);  // as it was
  }
  SECTION("a file that cannot be opened") {
    error = EACCES;
    failOperations(f, 0, IORING_OP_OPENAT, error);
    CHECK(f.repair(0).errnoOrZero() == EROFS);
    error = 0;
  }
  SECTION("too few other fragments") {
    for (const uint32_t i : {1, 2, 3}) f.loseSeal(i, /*isOpenAgain=*/false);
    CHECK(f.compare(0).errnoOrZero() == EIO);
    for (const uint32_t i : {1, 2, 3}) f.changeMarks(i, GroupFixture::id(i), {Mark::kSealed}, {});
  }
  CHECK(isMarked());
  CHECK(f.compare(0).ok());
  CHECK_FALSE(isMarked());
}

TEST_CASE("a fragment that cannot be opened keeps the only checksums of its blocks",
          "[oss][parity]") {
  int error = EACCES;
  GroupFixture f;
  f.sealAll();
  for (const uint32_t i : {4, 5}) f.destroy(i);
  failOperations(f, 0, IORING_OP_OPENAT, error);
  CHECK(f.repair(0).errnoOrZero() == EROFS);
  error = 0;
  (void)f.repair(0);
  CHECK(f.readsRight(0, 0));
}

TEST_CASE("a syncing member does not resign for a needed file that it cannot open",
          "[oss][parity]") {
  int error = EACCES;
  GroupFixture f;
  f.sealAll();
  corruptTwoOthers(f);
  failOperations(f, 0, IORING_OP_OPENAT, error);
  f.setState({0}, MemberState::kSyncing);
  const ChainEpochPtr epoch = f.holder(0).board.epochs().at(0);
  f.runUntil([&] { return epoch->ended || epoch->objectsStuck > 0; });
  error = 0;
  f.runUntil([&] { return epoch->ended || epoch->objectsDone > 0; });
  CHECK_FALSE(epoch->ended);
  CHECK(f.hasRightFile(0));
}

TEST_CASE("a fragment whose sync has failed gets a new file if the others have all its blocks",
          "[oss][parity]") {
  int error = EIO;
  GroupFixture f;
  f.sealAll();
  const std::string earlier = pinFile(f, 0);
  std::filesystem::resize_file(earlier, kBlockBytes);
  failOperations(f, 0, IORING_OP_FSYNC, error);
  CHECK(f.repair(0).errnoOrZero() == EROFS);
  CHECK(std::filesystem::equivalent(earlier, f.pathOf(0)));
  error = 0;
  CHECK(f.repair(0).ok());
  CHECK(f.readsRight(0, 0));
  CHECK_FALSE(std::filesystem::equivalent(earlier, f.pathOf(0)));
}

TEST_CASE("a fragment of a wrong length is set aside only if it may be needed", "[oss][parity]") {
  const uint32_t fragment = GENERATE(0, 4);
  const bool isNeeded = GENERATE(false, true);
  CAPTURE(fragment, isNeeded);
  GroupFixture f;
  f.sealAll();
  const std::string earlier = pinFile(f, fragment);
  const uint64_t rightBytes = f.fragments[fragment].size();
  std::filesystem::resize_file(earlier, fragment == 0 ? rightBytes + 1 : rightBytes - 1);
  if (isNeeded) corruptTwoOthers(f);
  CHECK(f.repair(fragment).errnoOrZero() == (isNeeded ? EIO : 0));
  CHECK(f.fileOf(fragment).size() == rightBytes);
  CHECK(hasSetAside(f, fragment, earlier) == isNeeded);
}

}  // namespace trainfs::oss::groups_test
