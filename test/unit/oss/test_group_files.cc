// What a rebuild does with an earlier file of the fragment that the store cannot use.
#include <fcntl.h>
#include <liburing.h>

#include <algorithm>
#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <cerrno>
#include <cstdint>
#include <filesystem>
#include <memory>

#include "group_fixture.h"
#include "oss/disk/set_aside.h"

namespace trainfs::oss::groups_test {

namespace {

// Fails one kind of operation for as long as `error` is not 0. While reads fail, the whole disk
// does.
class FaultyQueue final : public DiskQueue {
 public:
  FaultyQueue(Reactor& reactor, uint8_t opcode, const int& error)
      : DiskQueue(reactor), opcode_(opcode), error_(error) {}
  Task<bool> isReadable() override { co_return opcode_ != IORING_OP_READ || error_ == 0; }

 private:
  Task<int> submit(io_uring_sqe entry) override {
    if (entry.opcode == opcode_ && error_ != 0) co_return -error_;
    co_return co_await DiskQueue::submit(entry);
  }

  const uint8_t opcode_;
  const int& error_;
};

// Reads of a file's first byte fail for as long as `isBad` is true.
class BadSectorQueue final : public DiskQueue {
 public:
  BadSectorQueue(Reactor& reactor, const bool& isBad) : DiskQueue(reactor), isBad_(isBad) {}

 private:
  Task<int> submit(io_uring_sqe entry) override {
    if (entry.opcode == IORING_OP_READ && entry.off == 0 && isBad_) co_return -EIO;
    co_return co_await DiskQueue::submit(entry);
  }

  const bool& isBad_;
};

// The member restarts, so that it has to open its file.
void failOperations(GroupFixture& f, uint32_t i, uint8_t opcode, const int& error) {
  f.restart(i);
  f.holder(i).store.setDisk(std::make_unique<FaultyQueue>(f.reactor(), opcode, error));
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
  bool isBad = true;
  GroupFixture f;
  f.sealAll();
  if (isShort)
    std::filesystem::resize_file(f.pathOf(0), (4 * kBlockBytes) + 1);
  else
    f.corruptRecord(0);
  corruptTwoOthers(f);
  f.restart(0);
  f.holder(0).store.setDisk(std::make_unique<BadSectorQueue>(f.reactor(), isBad));
  CHECK(f.repair(0).errnoOrZero() == EIO);
  CHECK(f.readBlock(0, 0).errnoOrZero() == EIO);
  CHECK(f.readBlock(0, 5).ok());
  isBad = false;
  f.restart(0);
  CHECK(f.readsRight(0, 0));
  for (const uint32_t i : {1, 2}) CHECK(f.repair(i).ok());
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
