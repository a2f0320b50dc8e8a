// What apply() does after the time of the commands has gone back.
#include <catch2/generators/catch_generators.hpp>

#include "fixture.h"
#include "mds/state/accounting/quota.h"
#include "mds/state/namespace/inode_numbers.h"

namespace trainfs::mds::clock_steps_test {

constexpr int64_t kRightSeconds = 1'800'000'000, kYearSeconds = 365 * 86400;

struct AheadFixture : Fixture<MemStore> {
  explicit AheadFixture(FeatureLevel level = kLevelClockSteps) {
    now = {kRightSeconds + kYearSeconds, 0};
    REQUIRE(error(RaiseLevelOp{.floor = level, .level = level}) == 0);
  }
};

TEST_CASE("times go back only at the feature level that allows it", "[clock]") {
  const FeatureLevel level = GENERATE(kLevelSnapshots, kLevelClockSteps);
  AheadFixture fs(level);
  const auto directory = fs.directory(kRootInode, "directory");
  const Time ahead = std::exchange(fs.now, {kRightSeconds, 0});
  fs.file(directory, "file");
  const Time expected = level == kLevelClockSteps ? fs.now : ahead;
  CHECK(fs.attributes(directory).ctime == expected);
  CHECK(fs.attributes(directory).mtime == expected);
  const auto txn = fs.store.begin();
  setApplied(*txn, 1, ahead);
  setApplied(*txn, 2, fs.now);
  CHECK(lastCommandTime(*txn) == expected);
}

TEST_CASE("a file that is slightly ahead gets another ctime with each change", "[clock]") {
  AheadFixture fs;
  const auto file = fs.file(kRootInode, "file");
  const Time created = fs.now;
  fs.now.seconds -= 3;
  REQUIRE(fs.error(SetAttrOp{.inode = file, .mask = kSetMode, .mode = 0600}) == 0);
  CHECK(fs.attributes(file).ctime > created);
}

TEST_CASE("a grace period that began in the future restarts", "[clock]") {
  AheadFixture fs;
  REQUIRE(fs.error(SetQuotaGraceOp{QuotaKind::kUser, 100, 100}) == 0);
  REQUIRE(fs.error(SetQuotaOp{.id = 5, .inodesSoft = 1}) == 0);
  fs.identity.uid = 5;
  fs.file(kRootInode, "first");
  fs.file(kRootInode, "second");
  fs.now = {kRightSeconds, 0};
  fs.file(kRootInode, "third");
  CHECK(quotaOf(*fs.view(), QuotaKind::kUser, 5).inodes.graceEnds == fs.now.seconds + 100);
}

TEST_CASE("a wrong clock neither uses up inode numbers nor lets a recovery reuse them", "[clock]") {
  AheadFixture fs;
  const auto txn = fs.store.begin();
  CHECK(leastInode(*txn, {kRightSeconds + (200 * kYearSeconds), 0}) == nextInode(*txn));
  const InodeId ahead = leastInode(*txn, fs.now);
  useNumber(*txn, ahead);
  setApplied(*txn, 1, {kRightSeconds, 0});
  CHECK(leastInode(*txn, {kRightSeconds + 10, 0}).value > ahead.value + (10 * kInodesPerSecond));
  const InodeId lost{ahead.value + 1'000'000'000};
  skipLostNumbers(*txn, {kRightSeconds, 0});
  CHECK(leastInode(*txn, {kRightSeconds, 0}) > lost);
  CHECK_FALSE(isAccountedFor(*txn, lost));
}

}  // namespace trainfs::mds::clock_steps_test
